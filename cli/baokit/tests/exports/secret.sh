export ACCOUNT='CORP\svc\new'
export BRACES='{{ .Name }}'
export CRLF='one''
two'
export DIGITS='007'
export DOLLARS='$HOME ${PLAIN} `id`'
export EMPTY=''
export JSON_TEXT='{"line": "a\nb"}'
export PEM='-----BEGIN KEY-----
QUJDRA==
-----END KEY-----
'
export PLAIN='s3cr3t'
export QUOTED_DOLLARS=''\''$HOME'\'' ${PLAIN} `id`'
export QUOTES='it'\''s "quoted"'
export SPACES=' two words # no comment '
export UNICODE='päss   🔑'
