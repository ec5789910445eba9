//! Enums with stable string names, as used in audit records, metrics and policies.

/// Defines a public enum with `ALL`, `as_str` and a `Serialize` implementation.
macro_rules! named_enum {
    ($(#[$about:meta])* $Type:ident { $( $(#[$doc:meta])* $Value:ident = $name:literal, )+ }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum $Type { $( $(#[$doc])* $Value, )+ }

        impl $Type {
            /// All variants.
            pub const ALL: [Self; [$($name),+].len()] = [$(Self::$Value),+];

            /// Returns the stable name.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $(Self::$Value => $name),+ }
            }
        }

        impl serde::Serialize for $Type {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }
    };
}
pub(crate) use named_enum;
