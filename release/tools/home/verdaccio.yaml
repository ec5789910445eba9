# No uplinks, so Verdaccio never contacts npmjs.com.
listen: "{npm}"
storage: ./npm
max_body_size: 100mb
auth:
  htpasswd:
    file: ./htpasswd
packages:
  "**":
    access: $all
    publish: $all
