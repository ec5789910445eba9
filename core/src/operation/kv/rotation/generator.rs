//! Generates new values from characters drawn at random from an alphabet.

use zeroize::Zeroizing;

use crate::error::{Code, Error, Result};
use crate::hash::HashSet;
use crate::host::{Host, fill_random};
use crate::secret::SecretValue;

/// ASCII letters and digits, which need no escaping in shells, URLs or configuration files.
const ALPHANUMERIC: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";

/// The maximum length of a generated value.
const MAX_LENGTH: usize = 4096;

/// The minimum number of values that a generator must be able to produce. The rotation record in the secret's metadata
/// reveals a 16-bit hash of the value, so the value needs 80 bits of entropy to stay unguessable.
const MIN_POSSIBLE_VALUES: f64 = (1_u128 << 80) as f64;

/// The classes that password rules require.
const CLASSES: [fn(&char) -> bool; 4] =
    [char::is_ascii_lowercase, char::is_ascii_uppercase, char::is_ascii_digit, char::is_ascii_punctuation];

/// Generates random strings for rotations. Each contains every ASCII class that its alphabet has: lower case, upper
/// case, digit and symbol.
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
        Self { length: 32, alphabet: ALPHANUMERIC.chars().collect() }
    }
}

impl Generator {
    /// Creates a generator that produces strings of 32 ASCII letters and digits.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the number of characters, 32 by default. It must be at most 4096 and give at least 80 bits of entropy, or
    /// the rotation fails with [`Code::InvalidValue`].
    #[must_use]
    pub fn length(mut self, characters: usize) -> Self {
        self.length = characters;
        self
    }

    /// Sets the characters to choose from; ASCII letters and digits by default. List each one: `a-z` is three
    /// characters, not a range, and `hex` isn't a name.
    ///
    /// # Errors
    /// [`Code::InvalidValue`] if there are fewer than two characters, or if one is repeated, which would bias the
    /// output.
    pub fn alphabet(mut self, characters: &str) -> Result<Self> {
        let alphabet: Vec<char> = characters.chars().collect();
        let mut seen = HashSet::default();
        if !alphabet.iter().all(|character| seen.insert(u32::from(*character))) || alphabet.len() < 2 {
            let error = Self::invalid_value_error("its alphabet needs at least two characters and no duplicates");
            return Err(error.with_advice("list each character once, without ranges such as a-z or names such as hex"));
        }
        self.alphabet = alphabet;
        Ok(self)
    }

    fn invalid_value_error(reason: &'static str) -> Error {
        Error::new(Code::InvalidValue).about("generator").because(reason).with_advice("change its length or alphabet")
    }

    /// Rejects a configuration whose values would be too long or too weak.
    pub(super) fn check(&self) -> Result<()> {
        if self.length > MAX_LENGTH {
            return Err(Self::invalid_value_error("its length must be at most 4096 characters"));
        }
        if (self.alphabet.len() as f64).powi(self.length as i32) < MIN_POSSIBLE_VALUES {
            let error = Self::invalid_value_error("its values have fewer than 80 bits and could be guessed");
            return Err(error.with_advice("raise its length, or list more characters; a-z is three, and so is hex"));
        }
        Ok(())
    }

    pub(super) fn generate<H: Host>(&self, host: &H) -> Result<SecretValue> {
        self.check()?;
        // Allocate the full sizes up front: a reallocation would leave an unwiped copy behind.
        let mut characters = Zeroizing::new(Vec::with_capacity(self.length));
        for _ in 0..self.length {
            characters.push(choose(host, &self.alphabet)?);
        }
        self.add_missing_classes(host, &mut characters)?;
        let mut text = String::with_capacity(self.length * 4);
        text.extend(characters.iter());
        Ok(SecretValue::from(text))
    }

    /// Replaces one character for each missing class. Drawing again instead could take too long with a large alphabet.
    fn add_missing_classes<H: Host>(&self, host: &H, characters: &mut [char]) -> Result<()> {
        for is_member in CLASSES {
            let members: Vec<_> = self.alphabet.iter().copied().filter(is_member).collect();
            if members.is_empty() || characters.iter().any(is_member) {
                continue;
            }
            let needed = CLASSES.map(|is_member| characters.iter().position(is_member));
            let spare: Vec<_> = (0..characters.len()).filter(|position| !needed.contains(&Some(*position))).collect();
            if let Some(character) = characters.get_mut(choose(host, &spare)?) {
                *character = choose(host, &members)?;
            }
        }
        Ok(())
    }
}

/// Returns one of `items`, each with the same probability.
fn choose<H: Host, T: Copy>(host: &H, items: &[T]) -> Result<T> {
    let size = u32::try_from(items.len()).ok().filter(|size| *size > 0).ok_or_else(|| Error::new(Code::Internal))?;
    // Rejection sampling avoids modulo bias.
    let unbiased_limit = u32::MAX - u32::MAX % size;
    let mut random = Zeroizing::new([0; 4]);
    loop {
        fill_random(host, random.as_mut_slice())?;
        let number = u32::from_ne_bytes(*random);
        let position = usize::try_from(number % size).unwrap_or_default();
        if let Some(item) = items.get(position).filter(|_| number < unbiased_limit) {
            return Ok(*item);
        }
    }
}
