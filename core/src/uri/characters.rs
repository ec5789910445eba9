//! Characters that are never allowed in a name, whether raw or escaped.
//!
//! If a path has a character that Go's `unicode.IsPrint` rejects, OpenBao responds with a 400 and no message. Such
//! characters are usually pasted by accident from a web page or a terminal, so they are rejected here with an
//! explanation. All other characters are allowed, even look-alikes: names are sent as percent-encoded ASCII, which
//! tells them apart.

/// Returns why `character` is rejected, or `None` if it is allowed in a name.
pub(super) fn rejection_reason(character: char) -> Option<&'static str> {
    if character.is_control() {
        return Some("a control character");
    }
    if character.is_ascii() {
        return None;
    }
    if character.is_whitespace() {
        return Some("white space other than a plain space");
    }
    let listed = |ranges: &[(char, char)]| ranges.iter().any(|(first, last)| (*first..=*last).contains(&character));
    if listed(INVISIBLE) {
        return Some("an invisible formatting character");
    }
    // The last two code points of each plane are permanent noncharacters.
    if listed(UNPRINTABLE) || u32::from(character) & 0xFFFE == 0xFFFE {
        return Some("a noncharacter, private-use or replacement code point");
    }
    None
}

/// Unicode's format characters (category Cf): zero width, bidi controls, tags.
const INVISIBLE: &[(char, char)] = &[
    ('\u{00AD}', '\u{00AD}'),
    ('\u{0600}', '\u{0605}'),
    ('\u{061C}', '\u{061C}'),
    ('\u{06DD}', '\u{06DD}'),
    ('\u{070F}', '\u{070F}'),
    ('\u{0890}', '\u{0891}'),
    ('\u{08E2}', '\u{08E2}'),
    ('\u{180E}', '\u{180E}'),
    ('\u{200B}', '\u{200F}'),
    ('\u{202A}', '\u{202E}'),
    ('\u{2060}', '\u{206F}'),
    ('\u{FEFF}', '\u{FEFF}'),
    ('\u{FFF9}', '\u{FFFB}'),
    ('\u{110BD}', '\u{110BD}'),
    ('\u{110CD}', '\u{110CD}'),
    ('\u{13430}', '\u{1343F}'),
    ('\u{1BCA0}', '\u{1BCA3}'),
    ('\u{1D173}', '\u{1D17A}'),
    ('\u{E0001}', '\u{E007F}'),
];

/// Private-use code points, noncharacters, and the replacement character. The replacement character (U+FFFD) is
/// rejected because a lone surrogate in a JavaScript string is converted to it, which loses the intended name.
const UNPRINTABLE: &[(char, char)] =
    &[('\u{E000}', '\u{F8FF}'), ('\u{FDD0}', '\u{FDEF}'), ('\u{FFFD}', '\u{FFFD}'), ('\u{F0000}', '\u{10FFFF}')];
