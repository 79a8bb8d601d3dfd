//! The structs and variants of a value that this thread has not yet verified.
//!
//! This walk runs for every positional message. It ignores all data, so the compiler removes it for
//! parts such as a list of numbers. With `REPLY`, it instead lists the [`parts`] of a plain reply.

use std::any::type_name;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fmt::Display;

use serde::de::value::Error;
use serde::ser::{self, Serialize, Serializer};

use super::contents::mix;
use super::parts::Part;
use crate::cluster::message::catch_errors;
use crate::label::Label;

const RECENT_LEN: usize = 256;

// One set per thread needs no lock, and keeps simulated runs independent. The types of the program
// bound its size.
thread_local! {
    static VERIFIED: RefCell<BTreeSet<u64>> = const { RefCell::new(BTreeSet::new()) };
    /// A direct-mapped cache of `VERIFIED`.
    static RECENT: [Cell<u64>; RECENT_LEN] = const { [const { Cell::new(0) }; RECENT_LEN] };
}

/// The unverified sites of a value. A site is a struct or a variant, with its number of written
/// fields, in one message type.
#[derive(Default)]
pub(super) struct Sites {
    root: u64,
    new: Vec<u64>,
    /// The names of their fields.
    pub(super) fields: Vec<&'static str>,
    /// A field that `skip_serializing_if` has omitted. The effect of that depends on the data.
    pub(super) omitted: Option<&'static str>,
    parts: Vec<Part<'static>>,
    /// The values of [`Part::ordinal`] and [`Part::later_ordinal`] for the next part.
    ordinal: u32,
    later_ordinal: u32,
}

/// Returns the distinct structs and variants of a value. The types of the program bound their number.
pub(crate) fn parts(value: &impl Serialize) -> Result<Vec<Part<'static>>, Label> {
    let mut sites = Sites::default();
    catch_errors(|| sites.walk::<true, _>(value))?;
    Ok(sites.parts)
}

impl Sites {
    /// Creates an empty set for the message type that `root` identifies.
    #[inline]
    pub(super) fn new(root: usize) -> Self {
        Self {
            root: mix(root as u64),
            ..Self::default()
        }
    }

    /// Adds the sites of the value, and returns whether it must be verified.
    #[inline]
    pub(super) fn collect(&mut self, value: &impl Serialize) -> bool {
        catch_errors(|| self.walk::<false, _>(value)).is_ok()
            && (self.omitted.is_some() || !self.new.is_empty())
    }

    pub(super) fn mark_verified(&self) {
        VERIFIED.with_borrow_mut(|verified| verified.extend(&self.new));
    }

    #[inline]
    fn walk<const REPLY: bool, T: Serialize + ?Sized>(&mut self, value: &T) -> Walked {
        value.serialize(Walker::<REPLY> {
            sites: self,
            of: address(type_name::<T>()),
        })
    }

    /// Returns whether this is the first occurrence of an unverified site.
    #[cold]
    fn add(&mut self, site: u64) -> bool {
        if VERIFIED.with_borrow(|verified| verified.contains(&site)) {
            RECENT.with(|recent| recent[slot(site)].set(site));
            return false;
        }
        let is_new = !self.new.contains(&site);
        self.new.extend(is_new.then_some(site));
        is_new
    }
}

/// Identifies a name without reading it. A name with two addresses is merely verified twice.
#[inline]
fn address(name: &'static str) -> u64 {
    name.as_ptr().addr() as u64 ^ ((name.len() as u64) << 48)
}

#[inline]
const fn slot(site: u64) -> usize {
    (site >> 56) as usize % RECENT_LEN
}

type Walked = Result<(), Error>;

struct Walker<'a, const REPLY: bool> {
    sites: &'a mut Sites,
    /// The Rust type of the part, because serde's names omit modules and type parameters.
    of: u64,
}

struct Parts<'a, const REPLY: bool> {
    sites: &'a mut Sites,
    is_new: bool,
    /// With `REPLY`, the index in [`Sites::parts`] of a new struct or variant.
    part: usize,
}

impl<'a, const REPLY: bool> Walker<'a, REPLY> {
    #[inline]
    fn site(self, name: &'static str, index: u32, len: usize) -> Result<Parts<'a, REPLY>, Error> {
        if REPLY {
            return self.collection();
        }
        let Self { sites, of } = self;
        let layout = mix((u64::from(index) << 32) | len as u64);
        let site = of.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ address(name) ^ layout ^ sites.root;
        let is_recent = RECENT.with(|recent| recent[slot(site)].get() == site);
        let is_new = !is_recent && sites.add(site);
        Ok(Parts {
            sites,
            is_new,
            part: 0,
        })
    }

    #[inline]
    fn variant(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        len: usize,
    ) -> Result<Parts<'a, REPLY>, Error> {
        if REPLY {
            return self.part(Some((index, variant)), variant);
        }
        self.site(name, index, len)
    }

    #[inline]
    fn structure(self, name: &'static str, len: usize) -> Result<Parts<'a, REPLY>, Error> {
        if REPLY {
            return self.part(None, name);
        }
        self.site(name, 0, len)
    }

    /// Counts a struct or variant of a reply, and lists it if this is its first occurrence.
    #[inline]
    fn part(
        self,
        variant: Option<(u32, &'static str)>,
        name: &'static str,
    ) -> Result<Parts<'a, REPLY>, Error> {
        let Self { sites, of } = self;
        let index = variant.map_or(0, |(index, _)| index);
        let site = mix(mix(of) ^ address(name)) ^ u64::from(index);
        let part = sites.parts.len();
        let found = sites.new.binary_search(&site);
        if let Err(at) = found {
            sites.new.insert(at, site);
            sites.parts.push(Part {
                ordinal: sites.ordinal,
                variant,
                fields: Vec::new(),
                later_ordinal: sites.later_ordinal,
            });
        }
        sites.ordinal += 1;
        sites.later_ordinal += u32::from(index > 0);
        let is_new = found.is_err();
        Ok(Parts {
            sites,
            is_new,
            part,
        })
    }

    #[inline]
    const fn collection(self) -> Result<Parts<'a, REPLY>, Error> {
        Ok(Parts {
            sites: self.sites,
            is_new: false,
            part: 0,
        })
    }
}

macro_rules! scalars {
    ($($method:ident($($type:ty)?)),*) => {$(
        #[inline]
        fn $method(self $(, _: $type)?) -> Walked {
            Ok(())
        }
    )*};
}

macro_rules! containers {
    ($($method:ident($($name:tt: $type:ty),*) => $start:ident $arguments:tt;)*) => {$(
        #[inline]
        fn $method(self, $($name: $type),*) -> Result<Parts<'a, REPLY>, Error> {
            self.$start $arguments
        }
    )*};
}

impl<'a, const REPLY: bool> Serializer for Walker<'a, REPLY> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Parts<'a, REPLY>;
    type SerializeTuple = Parts<'a, REPLY>;
    type SerializeTupleStruct = Parts<'a, REPLY>;
    type SerializeTupleVariant = Parts<'a, REPLY>;
    type SerializeMap = Parts<'a, REPLY>;
    type SerializeStruct = Parts<'a, REPLY>;
    type SerializeStructVariant = Parts<'a, REPLY>;

    scalars! {
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64),
        serialize_i128(i128), serialize_u128(u128), serialize_f32(f32), serialize_f64(f64),
        serialize_bool(bool), serialize_char(char), serialize_str(&str), serialize_bytes(&[u8]),
        serialize_none(), serialize_unit(), serialize_unit_struct(&'static str)
    }

    containers! {
        serialize_seq(_: Option<usize>) => collection();
        serialize_map(_: Option<usize>) => collection();
        serialize_tuple(_: usize) => collection();
        serialize_struct(name: &'static str, len: usize) => structure(name, len);
        serialize_tuple_struct(name: &'static str, len: usize) => site(name, 0, len);
        serialize_tuple_variant(name: &'static str, index: u32, variant: &'static str, len: usize)
            => variant(name, index, variant, len);
        serialize_struct_variant(name: &'static str, index: u32, variant: &'static str, len: usize)
            => variant(name, index, variant, len);
    }

    #[inline]
    fn is_human_readable(&self) -> bool {
        false
    }

    fn collect_str<T: Display + ?Sized>(self, _: &T) -> Walked {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Walked {
        self.sites.walk::<REPLY, _>(value)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Walked {
        self.sites.walk::<REPLY, _>(value)
    }

    #[inline]
    fn serialize_unit_variant(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
    ) -> Walked {
        self.variant(name, index, variant, 0).map(drop)
    }

    #[inline]
    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: &'static str,
        index: u32,
        variant: &'static str,
        value: &T,
    ) -> Walked {
        self.variant(name, index, variant, 1)?
            .sites
            .walk::<REPLY, _>(value)
    }
}

macro_rules! parts {
    ($($trait:ident { $($method:ident($($name:ident)?)),* })*) => {$(
        impl<const REPLY: bool> ser::$trait for Parts<'_, REPLY> {
            type Ok = ();
            type Error = Error;

            $(
                #[inline]
                fn $method<T>(&mut self, $($name: &'static str,)? value: &T) -> Walked
                where
                    T: Serialize + ?Sized,
                {
                    $(if self.is_new && REPLY {
                        self.sites.parts[self.part].fields.push($name);
                    } else if self.is_new {
                        self.sites.fields.push($name);
                    })?
                    self.sites.walk::<REPLY, _>(value)
                }

                $(fn skip_field(&mut self, $name: &'static str) -> Walked {
                    self.sites.omitted = Some($name);
                    Ok(())
                })?
            )*

            #[inline]
            fn end(self) -> Walked {
                Ok(())
            }
        }
    )*};
}

parts! {
    SerializeSeq { serialize_element() }
    SerializeMap { serialize_key(), serialize_value() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeStruct { serialize_field(name) }
    SerializeStructVariant { serialize_field(name) }
}
