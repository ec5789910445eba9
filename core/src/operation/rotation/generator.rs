//! Generates new values: random characters of an alphabet, each as likely as the others.

use zeroize::Zeroizing;

use std::collections::BTreeSet;

use crate::error::{Code, Error, Result};
use crate::host::{Host, fill_random};
use crate::secret::SecretValue;

/// Letters and digits of ASCII, which no shell, URL or configuration file changes.
const LETTERS_AND_DIGITS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// The longest value that is generated.
const MAX_LENGTH: usize = 4096;

/// If there are fewer values than these 80 bits have, one can be guessed, once the 16 bits of its mark in the record are known.
const MIN_VALUES: f64 = (1_u128 << 80) as f64;

/// Generates random text for rotations.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::Generator;
///
/// let pin_pad = Generator::new().length(25).alphabet("0123456789")?;
/// # let _ = pin_pad;
/// // 32 letters and digits, 190 bits.
/// let default = Generator::new();
/// # let _ = default;
/// # Ok::<(), baokit_core::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Generator {
    length: usize,
    alphabet: Vec<char>,
}

impl Default for Generator {
    fn default() -> Self {
        Self { length: 32, alphabet: LETTERS_AND_DIGITS.chars().collect() }
    }
}

impl Generator {
    /// Generates 32 ASCII letters and digits.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the number of characters: 32 by default, 4096 at most, and enough for 80 bits. The rotation refuses others
    /// with [`Code::InvalidValue`].
    #[must_use]
    pub fn length(mut self, characters: usize) -> Self {
        self.length = characters;
        self
    }

    /// Sets the characters to choose from; ASCII letters and digits by default.
    ///
    /// # Errors
    /// [`Code::InvalidValue`] for fewer than two characters, and for one that is named twice: it would be
    /// likelier than the others.
    pub fn alphabet(mut self, characters: &str) -> Result<Self> {
        let alphabet: Vec<char> = characters.chars().collect();
        let distinct: BTreeSet<_> = alphabet.iter().collect();
        if distinct.len() != alphabet.len() || alphabet.len() < 2 {
            return Err(Self::wrong("its alphabet needs at least two characters, and none twice"));
        }
        self.alphabet = alphabet;
        Ok(self)
    }

    fn wrong(reason: &'static str) -> Error {
        Error::new(Code::InvalidValue).about("generator").because(reason)
    }

    /// Refuses lengths and alphabets that make no good values.
    pub(super) fn check(&self) -> Result<()> {
        if self.length > MAX_LENGTH {
            return Err(Self::wrong("it makes at most 4096 characters"));
        }
        if (self.alphabet.len() as f64).powi(self.length as i32) < MIN_VALUES {
            return Err(Self::wrong("its values have fewer than 80 bits and could be guessed"));
        }
        Ok(())
    }

    /// A new value.
    pub(super) fn generate<H: Host>(&self, host: &H) -> Result<SecretValue> {
        self.check()?;
        let size = u32::try_from(self.alphabet.len()).map_err(|_| Self::wrong("its alphabet is too large"))?;
        // Numbers beyond the last whole multiple would make the first characters likelier.
        let fair = u32::MAX - u32::MAX % size;
        // Never longer than this, or a copy would be left behind.
        let mut text = Zeroizing::new(String::with_capacity(self.length * 4));
        let mut random = Zeroizing::new([0; 4]);
        let mut missing = self.length;
        while missing > 0 {
            fill_random(host, random.as_mut_slice())?;
            let number = u32::from_ne_bytes(*random);
            let position = usize::try_from(number % size).unwrap_or_default();
            if let Some(character) = self.alphabet.get(position).filter(|_| number < fair) {
                text.push(*character);
                missing -= 1;
            }
        }
        Ok(SecretValue::from(std::mem::take(&mut *text)))
    }
}
