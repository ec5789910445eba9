//! Splits a policy into tokens. OpenBao reads JSON policies with a lenient parser that shares most of HCL's tokens.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Hcl,
    Json,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(super) line: usize,
    column: usize,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.line, self.column)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Word(String),
    Text(String),
    Heredoc(String),
    Number(String),
    Bool,
    /// `=` in HCL, and `:` in JSON.
    Assign,
    Comma,
    Open,
    Close,
    OpenList,
    CloseList,
    End,
}

impl Token {
    /// Returns the name that OpenBao's errors use.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Token::Word(_) => "IDENT",
            Token::Text(_) => "STRING",
            Token::Heredoc(_) => "HEREDOC",
            Token::Number(_) => "NUMBER",
            Token::Bool => "BOOL",
            Token::Assign => "ASSIGN",
            Token::Comma => "COMMA",
            Token::Open => "LBRACE",
            Token::Close => "RBRACE",
            Token::OpenList => "LBRACK",
            Token::CloseList => "RBRACK",
            Token::End => "EOF",
        }
    }
}

pub(super) struct Lexer<'a> {
    rest: &'a str,
    format: Format,
    /// The position of the last character that was read.
    position: Position,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(source: &'a str, format: Format) -> Lexer<'a> {
        Lexer { rest: source, format, position: Position { line: 1, column: 0 } }
    }

    /// Returns the next token and where it starts.
    pub(super) fn token(&mut self) -> Result<(Token, Position), String> {
        self.skip_space_and_comments()?;
        let Some(first) = self.next() else {
            // OpenBao usually reports the end of the input two columns after the last character.
            return Ok((Token::End, Position { column: self.position.column + 2, ..self.position }));
        };
        let start = self.position;
        let is_hcl = self.format == Format::Hcl;
        let token = match first {
            '=' if is_hcl => Token::Assign,
            ':' if !is_hcl => Token::Assign,
            ',' => Token::Comma,
            '{' => Token::Open,
            '}' => Token::Close,
            '[' => Token::OpenList,
            ']' => Token::CloseList,
            '"' => Token::Text(self.string()?),
            '<' if is_hcl && self.skip("<") => Token::Heredoc(self.heredoc()?),
            '0'..='9' | '-' | '.' => Token::Number(self.number(first)?),
            _ if first.is_alphabetic() || first == '_' => {
                let word = format!("{first}{}", self.take_while(|c| c.is_alphanumeric() || "_-.".contains(c)));
                if matches!(word.as_str(), "true" | "false") { Token::Bool } else { Token::Word(word) }
            }
            _ => return Err(self.error("illegal char")),
        };
        Ok((token, start))
    }

    fn next(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let next = chars.next()?;
        self.rest = chars.as_str();
        if next == '\n' {
            self.position = Position { line: self.position.line + 1, column: 0 };
        } else {
            self.position.column += 1;
        }
        Some(next)
    }

    /// Consumes `prefix`, and returns `true` if the input started with it.
    fn skip(&mut self, prefix: &str) -> bool {
        self.rest.starts_with(prefix) && prefix.chars().all(|_| self.next().is_some())
    }

    fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> String {
        let mut taken = String::new();
        while self.rest.starts_with(&accepts) {
            taken.extend(self.next());
        }
        taken
    }

    fn error(&self, message: &str) -> String {
        format!("At {}: {message}", self.position)
    }

    fn skip_space_and_comments(&mut self) -> Result<(), String> {
        loop {
            self.take_while(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
            if self.format == Format::Json {
                return Ok(());
            }
            if self.skip("#") || self.skip("//") {
                self.take_while(|c| c != '\n');
            } else if self.skip("/*") {
                while !self.skip("*/") {
                    self.next().ok_or_else(|| self.error("comment not terminated"))?;
                }
            } else {
                return Ok(());
            }
        }
    }

    fn number(&mut self, first: char) -> Result<String, String> {
        let text = format!("{first}{}", self.take_while(|c| c.is_ascii_hexdigit() || "xX.+-".contains(c)));
        if text.contains(|c: char| c.is_ascii_digit()) { Ok(text) } else { Err(self.error("illegal char")) }
    }

    /// Reads a string after its opening quote.
    fn string(&mut self) -> Result<String, String> {
        let mut text = String::new();
        // Inside `${…}`, a quote or a line break doesn't end the string.
        let mut open_braces = 0_usize;
        loop {
            let next = self.next().filter(|c| *c != '\n' || open_braces > 0);
            let next = next.ok_or_else(|| self.error("literal not terminated"))?;
            match next {
                '"' if open_braces == 0 => return Ok(text),
                '{' if self.format == Format::Hcl && (open_braces > 0 || text.ends_with('$')) => open_braces += 1,
                '}' => open_braces = open_braces.saturating_sub(1),
                _ => {}
            }
            let decoded = if next == '\\' { self.escape() } else { Some(next) };
            text.push(decoded.ok_or_else(|| self.error("illegal char escape"))?);
        }
    }

    /// Reads one of Go's escapes after its backslash. JSON's `\/` isn't among them, so OpenBao refuses it.
    fn escape(&mut self) -> Option<char> {
        if self.rest.starts_with(|c: char| c.is_digit(8)) {
            return self.code_point(3, 8);
        }
        match self.next()? {
            'a' => Some('\x07'),
            'b' => Some('\x08'),
            'f' => Some('\x0c'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0b'),
            'x' => self.code_point(2, 16),
            'u' => self.code_point(4, 16),
            'U' => self.code_point(8, 16),
            literal @ ('"' | '\\') => Some(literal),
            _ => None,
        }
    }

    fn code_point(&mut self, digits: usize, radix: u32) -> Option<char> {
        let value = (0..digits).try_fold(0, |value, _| Some(value * radix + self.next()?.to_digit(radix)?))?;
        // JSON encoders write an emoji in a comment as two surrogates.
        Some(char::from_u32(value).unwrap_or(char::REPLACEMENT_CHARACTER))
    }

    /// Reads a heredoc after its `<<`. Indentation is kept, because only a comment or a name can be a heredoc: no
    /// capability ends in a line break.
    fn heredoc(&mut self) -> Result<String, String> {
        self.skip("-");
        let anchor = self.take_while(|c| c.is_alphanumeric() || c == '_');
        if anchor.is_empty() || !(self.skip("\n") || self.skip("\r\n")) {
            return Err(self.error("invalid characters in heredoc anchor"));
        }
        let mut text = String::new();
        loop {
            let line = self.take_while(|c| c != '\n');
            if !self.skip("\n") {
                return Err(self.error("heredoc not terminated"));
            }
            if line.trim_start().trim_end_matches('\r') == anchor {
                return Ok(text);
            }
            text.push_str(&line);
            text.push('\n');
        }
    }
}
