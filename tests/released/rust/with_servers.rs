//! The programs that need the servers of `tests/run released`, in one binary because each takes seconds to link.

mod released_31710796;
mod released_71c713b8;
mod released_74c0880d;
mod released_7891dbf9;
mod released_9a56cf04;
mod released_a742aa92;
mod released_ba594289;
mod released_e79e3c5a;
