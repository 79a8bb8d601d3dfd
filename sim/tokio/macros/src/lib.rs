//! The attribute that replaces `#[tokio::test]` under `cargo steadfast`. It is a part of `steadfast-tokio`.

use proc_macro::TokenStream;
use quote::{ToTokens, quote};
use syn::parse::Parser as _;
use syn::punctuated::Punctuated;
use syn::{
    Attribute, Expr, ExprLit, ItemFn, Lit, Meta, MetaNameValue, Path, ReturnType, Token, Type,
    parse_quote,
};

/// The arguments of the attribute.
struct Options {
    tokio: Path,
    is_multi_thread: bool,
    worker_threads: Option<Expr>,
    start_paused: Expr,
    /// Whether there is one that only tokio's macro knows, or rejects.
    has_other: bool,
}

impl Options {
    fn parse(arguments: TokenStream) -> Self {
        let mut options = Self {
            tokio: parse_quote!(tokio),
            is_multi_thread: false,
            worker_threads: None,
            start_paused: parse_quote!(false),
            has_other: false,
        };
        match Punctuated::<MetaNameValue, Token![,]>::parse_terminated.parse(arguments) {
            Ok(arguments) => arguments
                .into_iter()
                .for_each(|argument| options.set(argument)),
            Err(_) => options.has_other = true,
        }
        options
    }

    fn set(&mut self, MetaNameValue { path, value, .. }: MetaNameValue) {
        let name = path.to_token_stream().to_string();
        match (name.as_str(), text_of(&value).as_deref()) {
            ("flavor", Some("current_thread")) => self.is_multi_thread = false,
            ("flavor", Some("multi_thread")) => self.is_multi_thread = true,
            ("worker_threads", _) => self.worker_threads = Some(value),
            ("start_paused", _) => self.start_paused = value,
            ("crate", Some(path)) => match syn::parse_str(path) {
                Ok(path) => self.tokio = path,
                Err(_) => self.has_other = true,
            },
            _ => self.has_other = true,
        }
    }
}

fn text_of(value: &Expr) -> Option<String> {
    let Expr::Lit(ExprLit {
        lit: Lit::Str(text),
        ..
    }) = value
    else {
        return None;
    };
    Some(text.value())
}

/// Returns the text that the panic of `#[should_panic]` must contain.
fn expected_text(attribute: &Attribute) -> Expr {
    match &attribute.meta {
        Meta::NameValue(expected) => expected.value.clone(),
        Meta::List(_) | Meta::Path(_) => {
            let expected = attribute.parse_args::<MetaNameValue>();
            expected.map_or_else(|_| parse_quote!(""), |expected| expected.value)
        }
    }
}

/// Returns the output type of a test, or the reason why it cannot be simulated.
fn output_type(function: &ItemFn, options: &Options) -> Result<Type, &'static str> {
    let signature = &function.sig;
    if options.has_other {
        return Err("its attribute selects a runtime that is not simulated");
    }
    if signature.asyncness.is_none() || !signature.inputs.is_empty() {
        return Err("it has parameters, so its body cannot be repeated");
    }
    match &signature.output {
        ReturnType::Default => Ok(parse_quote!(())),
        ReturnType::Type(_, output) if matches!(**output, Type::ImplTrait(_) | Type::Never(_)) => {
            Err("its return type has no name")
        }
        ReturnType::Type(_, output) => Ok((**output).clone()),
    }
}

/// Turns an `async fn` into a test that runs in the simulator, once for each seed.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let options = Options::parse(arguments.clone());
    let mut function = syn::parse_macro_input!(item as ItemFn);
    let private = &options.tokio;
    let private = quote!(#private::__private);
    match output_type(&function, &options) {
        Ok(output) => simulated(function, &output, &options),
        Err(reason) => {
            let note = parse_quote!(#private::note_test_on_tokio(#reason););
            function.block.stmts.insert(0, note);
            let arguments = syn::parse_macro_input!(arguments with Punctuated::<Meta, Token![,]>::parse_terminated);
            quote!(#[#private::test_on_tokio(#arguments)] #function).into()
        }
    }
}

fn simulated(function: ItemFn, output: &Type, options: &Options) -> TokenStream {
    let Options {
        tokio,
        is_multi_thread,
        worker_threads,
        start_paused,
        has_other: _,
    } = options;
    let ItemFn {
        attrs,
        vis,
        sig,
        block,
        ..
    } = function;
    // Every seed must panic, which the harness cannot check.
    let (panics, attributes): (Vec<_>, Vec<_>) =
        (attrs.into_iter()).partition(|attribute| attribute.path().is_ident("should_panic"));
    let expected_panic = optional(panics.first().map(expected_text));
    let worker_threads = optional(worker_threads.clone());
    let name = sig.ident;
    // The body is in a closure, because a function would change the names of its snapshots.
    let test = quote! {
        #(#attributes)*
        #[::core::prelude::v1::test]
        #vis fn #name() {
            #tokio::__private::run_test::<#output>(
                #tokio::__private::TestOptions {
                    is_multi_thread: #is_multi_thread,
                    worker_threads: #worker_threads,
                    start_paused: #start_paused,
                    expected_panic: #expected_panic,
                },
                || ::std::boxed::Box::pin(async #block),
                |output| {
                    #[allow(unused_imports)]
                    use #tokio::__private::AnyTestOutput as _;
                    #tokio::__private::TestOutput(output).into_result()
                },
            )
        }
    };
    test.into()
}

fn optional(value: Option<Expr>) -> Expr {
    match value {
        Some(value) => parse_quote!(::core::option::Option::Some(#value)),
        None => parse_quote!(::core::option::Option::None),
    }
}
