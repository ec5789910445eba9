version: "1"
# gh sends every request to this socket.
http_unix_socket: "{folder}/github.sock"
