//! The programs for `baokit-postgres`, in one binary because each takes seconds to link.

mod postgres_71c713b8;
mod postgres_74c0880d;
