//! Finds NaN and infinity in a `Serialize` value. JSON has neither, and serde_json silently converts both to null.

use serde::ser::{self, Error as _, Serialize};

const NOT_FINITE: &str = "a float isn't finite";

type Checked<T = ()> = Result<T, serde_json::Error>;

/// Returns `false` if `value` contains a float that isn't finite. A `Serialize` that fails for another reason, for
/// example because it works only once, passes.
pub(super) fn has_only_finite_floats<T: Serialize + ?Sized>(value: &T) -> bool {
    !value.serialize(FiniteCheck).is_err_and(|error| error.to_string() == NOT_FINITE)
}

/// A serializer that writes nothing, and fails at the first float that isn't finite.
struct FiniteCheck;

/// Implements methods that ignore their arguments, and return `$result`.
macro_rules! ignore {
    ($result:tt; $( $method:ident($($argument:ty),*) )+) => {
        $( fn $method(self, $(_: $argument),*) -> Checked<$result> { Ok($result) } )+
    };
}

impl ser::Serializer for FiniteCheck {
    type Ok = ();
    type Error = serde_json::Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, value: f32) -> Checked {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Checked {
        if value.is_finite() { Ok(()) } else { Err(Self::Error::custom(NOT_FINITE)) }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Checked {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Checked {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(self, _: &str, _: u32, _: &str, value: &T) -> Checked {
        value.serialize(self)
    }

    // The default would format the value into a string that isn't wiped.
    fn collect_str<T: ?Sized>(self, _: &T) -> Checked {
        Ok(())
    }

    ignore! { ();
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(&str) serialize_unit_variant(&str, u32, &str)
    }

    ignore! { Self;
        serialize_seq(Option<usize>) serialize_map(Option<usize>)
        serialize_tuple(usize) serialize_tuple_struct(&str, usize) serialize_tuple_variant(&str, u32, &str, usize)
        serialize_struct(&str, usize) serialize_struct_variant(&str, u32, &str, usize)
    }
}

/// Implements the trait of a compound type by checking each of its values.
macro_rules! check_members {
    ($name:ident: $( $method:ident($($key:ty)?) )+) => {
        impl ser::$name for FiniteCheck {
            type Ok = ();
            type Error = serde_json::Error;

            $( fn $method<T: Serialize + ?Sized>(&mut self, $(_: $key,)? value: &T) -> Checked {
                value.serialize(Self)
            } )+

            fn end(self) -> Checked {
                Ok(())
            }
        }
    };
}

check_members!(SerializeSeq: serialize_element());
check_members!(SerializeTuple: serialize_element());
check_members!(SerializeTupleStruct: serialize_field());
check_members!(SerializeTupleVariant: serialize_field());
check_members!(SerializeMap: serialize_key() serialize_value());
check_members!(SerializeStruct: serialize_field(&str));
check_members!(SerializeStructVariant: serialize_field(&str));
