// What Ory Hydra is compiled from. `go install` refuses it, since its own go.mod replaces modules; this is the replacement it needs.
module hydra

go 1.27

require github.com/ory/hydra/v2 v2.3.0

replace github.com/gobuffalo/pop/v6 => github.com/ory/pop/v6 v6.2.1-0.20241121111754-e5dfc0f3344b
