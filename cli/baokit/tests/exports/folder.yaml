"api":
  "pool": {"sizes":[1,9]}
  "ratio": 1.5
  "tls": true
  "token": "NO"
"db/main":
  "password": "p@ss 'word'\n"
  "port": 5432
