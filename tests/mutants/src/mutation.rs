//! Finds the source locations that can be mutated.

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "most kinds of expression are not mutated"
)]

use std::ops::Range;

use proc_macro2::Span;
use serde::Deserialize;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{
    Attribute, BinOp, Block, Expr, ExprBinary, ExprCall, ExprIf, ExprLit, ExprWhile, ImplItemFn,
    ItemFn, ItemImpl, ItemMod, Lit, Pat, Stmt, TraitItemFn,
};

/// The kind of mutation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) enum Kind {
    /// A condition is negated.
    Negated,
    /// A comparison gains or loses its equality: `<` becomes `<=`.
    Boundary,
    /// `&&` becomes `||`, or the reverse.
    Connective,
    /// A statement is left out.
    Omitted,
    /// `Some(…)` becomes `None`.
    Nothing,
    /// One is not added or subtracted.
    OffByOne,
}

/// A text edit, at byte offsets of the unmutated source.
pub(crate) struct Edit {
    /// The replaced range; empty for an insertion.
    pub(crate) range: Range<usize>,
    /// Whether the edit attaches to the preceding code rather than the following code.
    pub(crate) closes: bool,
    pub(crate) text: String,
}

/// A possible mutation of the source.
pub(crate) struct Mutation {
    pub(crate) kind: Kind,
    /// All of the expression or statement, in bytes.
    pub(crate) range: Range<usize>,
    /// The 1-based line number.
    pub(crate) line: usize,
    /// The name of the enclosing function.
    pub(crate) function: String,
    /// The edits, with a placeholder for the mutant's number.
    pub(crate) edits: Vec<Edit>,
}

/// The placeholder for a mutant's number.
pub(crate) const NUMBER: &str = "@NUMBER@";

/// Returns all mutations of a file, in source order.
pub(crate) fn mutations(source: &str) -> syn::Result<Vec<Mutation>> {
    let file = syn::parse_file(source)?;
    let mut finder = Finder::default();
    finder.visit_file(&file);
    finder
        .mutations
        .sort_by_key(|mutation| (mutation.range.start, mutation.range.end));
    Ok(finder.mutations)
}

#[derive(Default)]
struct Finder {
    mutations: Vec<Mutation>,
    function: String,
}

impl Finder {
    fn visit_function(&mut self, signature: &syn::Signature, block: &Block) {
        let outer = std::mem::replace(&mut self.function, signature.ident.to_string());
        self.visit_block(block);
        self.function = outer;
    }

    fn add(&mut self, kind: Kind, span: Span, edits: Vec<Edit>) {
        self.mutations.push(Mutation {
            kind,
            range: span.byte_range(),
            line: span.start().line,
            function: self.function.clone(),
            edits,
        });
    }

    /// Adds a mutation that inserts text before and after `span`.
    fn wrap(&mut self, kind: Kind, span: Span, before: &str, after: &str) {
        let range = span.byte_range();
        let edits = vec![
            opening(range.start, before.to_owned()),
            closing(range.end, after),
        ];
        self.add(kind, span, edits);
    }

    fn condition(&mut self, condition: &Expr) {
        if !has_let(condition) {
            let before = format!("(crate::mutant::on({NUMBER}) != (");
            self.wrap(Kind::Negated, condition.span(), &before, "))");
        }
    }
}

const fn opening(at: usize, text: String) -> Edit {
    Edit {
        range: at..at,
        closes: false,
        text,
    }
}

fn closing(at: usize, text: &str) -> Edit {
    Edit {
        range: at..at,
        closes: true,
        text: text.to_owned(),
    }
}

const fn replacement(range: Range<usize>, text: String) -> Edit {
    Edit {
        range,
        closes: false,
        text,
    }
}

/// Returns whether a condition contains `let`, which cannot be wrapped in parentheses.
fn has_let(expression: &Expr) -> bool {
    match expression {
        Expr::Let(_) => true,
        Expr::Binary(binary) => has_let(&binary.left) || has_let(&binary.right),
        _ => false,
    }
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("test")
            || attribute.path().is_ident("cfg")
                && attribute
                    .parse_args::<syn::Path>()
                    .is_ok_and(|path| path.is_ident("test"))
    })
}

/// Returns whether a statement can be omitted without leaving a name unbound.
fn is_effect(expression: &Expr) -> bool {
    matches!(
        expression,
        Expr::Assign(_)
            | Expr::Await(_)
            | Expr::Binary(_)
            | Expr::Break(_)
            | Expr::Call(_)
            | Expr::Continue(_)
            | Expr::MethodCall(_)
            | Expr::Return(_)
            | Expr::Try(_)
    )
}

impl<'a> Visit<'a> for Finder {
    fn visit_item_mod(&mut self, item: &'a ItemMod) {
        if !is_for_tests(&item.attrs) {
            visit::visit_item_mod(self, item);
        }
    }

    fn visit_item_fn(&mut self, item: &'a ItemFn) {
        if !is_for_tests(&item.attrs) && item.sig.constness.is_none() {
            self.visit_function(&item.sig, &item.block);
        }
    }

    fn visit_impl_item_fn(&mut self, item: &'a ImplItemFn) {
        if !is_for_tests(&item.attrs) && item.sig.constness.is_none() {
            self.visit_function(&item.sig, &item.block);
        }
    }

    fn visit_trait_item_fn(&mut self, item: &'a TraitItemFn) {
        if let Some(block) = &item.default {
            self.visit_function(&item.sig, block);
        }
    }

    /// Skips formatting impls.
    fn visit_item_impl(&mut self, item: &'a ItemImpl) {
        let is_formatting = item.trait_.as_ref().is_some_and(|(path, _)| {
            let name = path
                .segments
                .last()
                .map(|segment| segment.ident.to_string());
            matches!(name.as_deref(), Some("Debug" | "Display" | "Error"))
        });
        if !is_formatting && !is_for_tests(&item.attrs) {
            visit::visit_item_impl(self, item);
        }
    }

    // Constants must stay constant, and patterns hold no expressions that are run.
    fn visit_item_const(&mut self, _: &'a syn::ItemConst) {}
    fn visit_item_static(&mut self, _: &'a syn::ItemStatic) {}
    fn visit_impl_item_const(&mut self, _: &'a syn::ImplItemConst) {}
    fn visit_expr_const(&mut self, _: &'a syn::ExprConst) {}
    fn visit_expr_repeat(&mut self, _: &'a syn::ExprRepeat) {}
    fn visit_type(&mut self, _: &'a syn::Type) {}
    fn visit_pat(&mut self, _: &'a Pat) {}

    fn visit_expr_if(&mut self, item: &'a ExprIf) {
        self.condition(&item.cond);
        visit::visit_expr_if(self, item);
    }

    fn visit_expr_while(&mut self, item: &'a ExprWhile) {
        self.condition(&item.cond);
        visit::visit_expr_while(self, item);
    }

    fn visit_arm(&mut self, item: &'a syn::Arm) {
        if let Pat::Guard(guarded) = &item.pat {
            self.condition(&guarded.guard);
            // `visit_pat` skips it.
            self.visit_expr(&guarded.guard);
        }
        visit::visit_arm(self, item);
    }

    fn visit_expr_binary(&mut self, item: &'a ExprBinary) {
        let left = &item.left;
        let operator = item.op.span().byte_range();
        let right = &item.right;
        let from = left.span().byte_range().start;
        let to = right.span().byte_range().end;
        let comparison = match item.op {
            BinOp::Lt(_) => Some("less"),
            BinOp::Le(_) => Some("less_or_same"),
            BinOp::Gt(_) => Some("more"),
            BinOp::Ge(_) => Some("more_or_same"),
            _ => None,
        };
        if let Some(comparison) = comparison {
            let edits = vec![
                opening(from, format!("crate::mutant::{comparison}({NUMBER}, &(")),
                replacement(operator.clone(), "), &(".to_owned()),
                closing(to, "))"),
            ];
            self.add(Kind::Boundary, item.span(), edits);
        }
        if matches!(item.op, BinOp::And(_) | BinOp::Or(_)) && !has_let(left) && !has_let(right) {
            // `a && b` is `if a { b } else { a }`; `a || b` is the same with `!a`.
            let normal = matches!(item.op, BinOp::And(_));
            let chosen = format!("; if left == (crate::mutant::on({NUMBER}) != {normal}) {{");
            let edits = vec![
                opening(from, "({ let left: bool = ".to_owned()),
                replacement(operator, chosen),
                closing(to, "} else { left } })"),
            ];
            self.add(Kind::Connective, item.span(), edits);
        }
        if matches!(item.op, BinOp::Add(_) | BinOp::Sub(_))
            && let Expr::Lit(ExprLit {
                lit: Lit::Int(number),
                ..
            }) = &**right
            && number.base10_digits() == "1"
        {
            let text = format!("(if crate::mutant::on({NUMBER}) {{ 0 }} else {{ {number} }})");
            let edits = vec![replacement(number.span().byte_range(), text)];
            self.add(Kind::OffByOne, item.span(), edits);
        }
        visit::visit_expr_binary(self, item);
    }

    fn visit_expr_call(&mut self, item: &'a ExprCall) {
        if let Expr::Path(path) = &*item.func
            && path.path.is_ident("Some")
        {
            let before = format!("(if crate::mutant::on({NUMBER}) {{ None }} else {{ ");
            self.wrap(Kind::Nothing, item.span(), &before, " })");
        }
        visit::visit_expr_call(self, item);
    }

    fn visit_block(&mut self, block: &'a Block) {
        for statement in &block.stmts {
            if let Stmt::Expr(expression, Some(_)) = statement
                && is_effect(expression)
            {
                let before = format!("if !crate::mutant::on({NUMBER}) {{ ");
                self.wrap(Kind::Omitted, statement.span(), &before, " }");
            }
        }
        visit::visit_block(self, block);
    }
}
