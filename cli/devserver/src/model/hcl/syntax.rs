//! Parses HCL and JSON into the same tree, so that one set of checks applies to both.

use super::lexer::{Format, Lexer, Position, Token};

/// The parser recurses, so nesting is limited. A policy needs fewer than ten levels.
const MAX_DEPTH: usize = 64;

/// An attribute such as `policy = "read"`, or a block such as `path "a" { … }`.
pub(super) struct Entry {
    pub(super) key: String,
    pub(super) labels: Vec<String>,
    /// The line of the `=` or `:`. OpenBao reports 0 for a block.
    pub(super) line: usize,
    pub(super) value: Node,
}

pub(super) struct Node {
    pub(super) value: Value,
    /// Where the value starts. OpenBao reports no positions in JSON.
    pub(super) position: Option<Position>,
}

pub(super) enum Value {
    /// A string or a number. JSON's `null` is an empty string.
    Text(String),
    Bool,
    List(Vec<Node>),
    Object(Vec<Entry>),
}

/// Returns the top-level entries of a policy.
pub(super) fn parse(source: &str) -> Result<Vec<Entry>, String> {
    let format = if source.trim_start().starts_with('{') { Format::Json } else { Format::Hcl };
    let mut parser = Parser { lexer: Lexer::new(source, format), format, depth: 0 };
    if format == Format::Hcl {
        return parser.hcl_entries(&Token::End);
    }
    // Skip the opening brace. Like OpenBao, ignore anything after the closing one.
    parser.lexer.token()?;
    let mut entries = Vec::new();
    for member in parser.json_entries()? {
        push_as_blocks(member, &mut entries);
    }
    Ok(entries)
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

/// Adds a JSON member in the shape that it would have in HCL. Both `"path": {"a": {…}, "b": {…}}` and
/// `"path": [{"a": {…}}, {"b": {…}}]` become the blocks `path "a" {…}` and `path "b" {…}`.
fn push_as_blocks(entry: Entry, entries: &mut Vec<Entry>) {
    let is_object = |node: &Node| matches!(node.value, Value::Object(_));
    let Entry { key, labels, line, value } = entry;
    match value.value {
        Value::List(items) if !items.is_empty() && items.iter().all(is_object) => {
            for value in items {
                push_as_blocks(Entry { key: key.clone(), labels: labels.clone(), line, value }, entries);
            }
        }
        Value::Object(members) if !members.is_empty() && members.iter().all(|member| is_object(&member.value)) => {
            for member in members {
                let labels = labels.iter().cloned().chain([member.key]).collect();
                push_as_blocks(Entry { key: key.clone(), labels, line, value: member.value }, entries);
            }
        }
        _ => entries.push(Entry { key, labels, line, value }),
    }
}
