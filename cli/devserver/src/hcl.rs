//! Parses a policy in HCL 1 or JSON into one kind of tree. Rust's HCL crates parse HCL 2, whose syntax differs.
//!
//! It is public for `baokit::doctor`, which applies its own rules to the tree, and isn't part of the stable API.

mod lexer;

use self::lexer::{Format, Lexer, Position, Token};

/// The parser recurses, so nesting is limited. A policy needs fewer than ten levels.
const MAX_DEPTH: usize = 64;

/// In JSON, each member of an object gets a copy of the object's labels. This limits their total size, in bytes.
const MAX_COPIED_LABELS: usize = 16 * 1024 * 1024;

/// An attribute such as `policy = "read"`, or a block such as `path "a" { … }`.
pub struct Entry {
    /// The attribute's name, or the block's type.
    pub key: String,
    /// The names between the key and the value.
    pub labels: Vec<String>,
    /// The line of the `=` or `:`. OpenBao reports 0 for a block.
    pub(crate) line: usize,
    /// The attribute's value, or the block's body.
    pub value: Node,
}

/// A value and its position.
pub struct Node {
    /// The value.
    pub value: Value,
    /// Where the value starts. OpenBao reports no positions in JSON.
    pub(crate) position: Option<Position>,
}

/// A value in a policy.
pub enum Value {
    /// A string or a number. JSON's `null` is an empty string.
    Text(String),
    /// `true` or `false`.
    Bool,
    /// A list.
    List(Vec<Node>),
    /// An object or a block's body. Keys may repeat.
    Object(Vec<Entry>),
}

/// Returns the top-level entries of a policy.
pub fn parse(source: &str) -> Result<Vec<Entry>, String> {
    let format = if source.trim_start().starts_with('{') { Format::Json } else { Format::Hcl };
    let mut parser = Parser { lexer: Lexer::new(source, format), format, depth: 0 };
    if format == Format::Hcl {
        return parser.hcl_entries(&Token::End);
    }
    // Skip the opening brace. Like OpenBao, ignore anything after the closing one.
    parser.lexer.token()?;
    let mut blocks = Blocks::default();
    parser.json_entries()?.into_iter().try_for_each(|member| blocks.push(member))?;
    Ok(blocks.entries)
}

/// Returns the entries that have `key`.
pub fn with_key<'a>(entries: &'a [Entry], key: &'a str) -> impl Iterator<Item = &'a Entry> {
    entries.iter().filter(move |entry| entry.key == key)
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    format: Format,
    depth: usize,
}

impl Parser<'_> {
    /// Parses entries up to `closing`. A comma may follow each.
    fn hcl_entries(&mut self, closing: &Token) -> Result<Vec<Entry>, String> {
        let mut entries = Vec::new();
        let mut allows_comma = false;
        loop {
            let (token, at) = self.lexer.token()?;
            let is_comma = token == Token::Comma;
            match token {
                Token::Word(key) | Token::Text(key) => entries.push(self.hcl_entry(key)?),
                Token::Comma if allows_comma => {}
                _ if token == *closing => return Ok(entries),
                Token::End => return Err(format!("At {at}: object expected closing RBRACE got: EOF")),
                _ => return Err(expected_key(&token, at)),
            }
            allows_comma = !is_comma;
        }
    }

    fn hcl_entry(&mut self, key: String) -> Result<Entry, String> {
        let mut labels = Vec::new();
        loop {
            let (token, at) = self.lexer.token()?;
            match token {
                Token::Word(label) | Token::Text(label) => labels.push(label),
                Token::Open => return Ok(Entry { key, labels, line: 0, value: self.node(token, at)? }),
                Token::Assign if labels.is_empty() => {
                    return Ok(Entry { key, labels, line: at.line, value: self.next_node()? });
                }
                Token::Assign => return Err(format!("At {at}: nested object expected: LBRACE got: ASSIGN")),
                Token::End | Token::Close => {
                    return Err(format!("At {at}: key '{key}' expected start of object ('{{') or assignment ('=')"));
                }
                _ => return Err(expected_key(&token, at)),
            }
        }
    }

    /// Parses an object after its opening brace. Keys may repeat, and a comma may follow the last member.
    fn json_entries(&mut self) -> Result<Vec<Entry>, String> {
        let mut entries = Vec::new();
        loop {
            let key = match self.lexer.token()? {
                (Token::Text(key), _) => key,
                (Token::Close, _) => return Ok(entries),
                (token, at) => return Err(format!("At {at}: expected: STRING got: {}", token.name())),
            };
            let line = match self.lexer.token()? {
                (Token::Assign, at) => at.line,
                (token, at) => return Err(format!("At {at}: expected: COLON got: {}", token.name())),
            };
            entries.push(Entry { key, labels: Vec::new(), line, value: self.next_node()? });
            match self.lexer.token()? {
                (Token::Comma, _) => {}
                (Token::Close, _) => return Ok(entries),
                // OpenBao silently ends the object here, and so loses the rules after a missing comma.
                (token, at) => return Err(format!("At {at}: expected: COMMA | RBRACE got: {}", token.name())),
            }
        }
    }

    fn next_node(&mut self) -> Result<Node, String> {
        let (token, at) = self.lexer.token()?;
        self.node(token, at)
    }

    /// Parses the value that starts with `token`.
    fn node(&mut self, token: Token, at: Position) -> Result<Node, String> {
        if self.depth == MAX_DEPTH {
            return Err(format!("At {at}: nesting deeper than {MAX_DEPTH} levels is not modelled by the dev server"));
        }
        self.depth += 1;
        let is_json = self.format == Format::Json;
        let value = match token {
            Token::Text(text) | Token::Heredoc(text) | Token::Number(text) => Value::Text(text),
            Token::Word(word) if is_json && word == "null" => Value::Text(String::new()),
            Token::Bool => Value::Bool,
            Token::OpenList => Value::List(self.list()?),
            Token::Open if is_json => Value::Object(self.json_entries()?),
            Token::Open => Value::Object(self.hcl_entries(&Token::Close)?),
            _ => return Err(format!("At {at}: expected a value, got: {}", token.name())),
        };
        self.depth -= 1;
        Ok(Node { value, position: (!is_json).then_some(at) })
    }

    /// Parses a list after its opening bracket. OpenBao allows surplus commas, and in JSON also missing ones.
    fn list(&mut self) -> Result<Vec<Node>, String> {
        let mut items = Vec::new();
        let mut needs_comma = false;
        loop {
            let (token, at) = self.lexer.token()?;
            match token {
                Token::CloseList => return Ok(items),
                Token::Comma => needs_comma = false,
                _ if needs_comma => {
                    let name = token.name();
                    return Err(format!("At {at}: error parsing list, expected comma or list end, got: {name}"));
                }
                Token::Word(_) => return Err(format!("At {at}: unexpected token while parsing list: IDENT")),
                // OpenBao drops the booleans of a JSON list.
                Token::Bool if self.format == Format::Json => {}
                _ => {
                    items.push(self.node(token, at)?);
                    needs_comma = self.format == Format::Hcl;
                }
            }
        }
    }
}

fn expected_key(token: &Token, at: Position) -> String {
    format!("At {at}: expected: IDENT | STRING | ASSIGN | LBRACE got: {}", token.name())
}

/// The members of a JSON policy, in the shape that they would have in HCL.
#[derive(Default)]
struct Blocks {
    entries: Vec<Entry>,
    copied: usize,
}

impl Blocks {
    /// Adds a member. Both `"path": {"a": {…}, "b": {…}}` and `"path": [{"a": {…}}, {"b": {…}}]` become the blocks
    /// `path "a" {…}` and `path "b" {…}`.
    fn push(&mut self, Entry { key, labels, line, value }: Entry) -> Result<(), String> {
        self.copied += labels.iter().chain([&key]).map(|name| size_of::<String>() + name.len()).sum::<usize>();
        if self.copied > MAX_COPIED_LABELS {
            return Err("this many blocks under such long names are not modelled by the dev server".to_owned());
        }
        let is_object = |node: &Node| matches!(node.value, Value::Object(_));
        match value.value {
            Value::List(items) if !items.is_empty() && items.iter().all(is_object) => {
                for value in items {
                    self.push(Entry { key: key.clone(), labels: labels.clone(), line, value })?;
                }
            }
            Value::Object(members) if !members.is_empty() && members.iter().all(|member| is_object(&member.value)) => {
                for member in members {
                    let labels = labels.iter().cloned().chain([member.key]).collect();
                    self.push(Entry { key: key.clone(), labels, line, value: member.value })?;
                }
            }
            _ => self.entries.push(Entry { key, labels, line, value }),
        }
        Ok(())
    }
}
