# Cerbos as a PDP for tests. Start it in this folder: `cerbos server --config=config.yaml`.
# If these ports are taken, override them with `--set=server.httpListenAddr=…`.
server:
  httpListenAddr: "127.0.0.1:3592"
  grpcListenAddr: "127.0.0.1:3593"
storage:
  driver: disk
  disk:
    directory: policies
    watchForChanges: false
telemetry:
  disabled: true
