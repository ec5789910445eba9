# The access policy for secrets, for OPA. With PDP_URL=http://localhost:8181/v0/data, the Secrets API queries this package's
# `evaluation` rule: the v0 API takes the request body as its input, and returns the rule's value without a wrapper.
package access.v1

# The billing service may use and rotate its own team's secrets.
is_permitted if {
	input.subject.id == "svc-billing"
	input.action.name in ["execute", "rotate", "read_metadata"]
	input.resource.properties.owner == "team-billing"
	is_same_issuer
}

# Two issuers can use the same name. An owner that was stored without an issuer matches any.
is_same_issuer if input.resource.properties.owner_issuer == input.context.issuer

is_same_issuer if not input.resource.properties.owner_issuer

default is_permitted := false

evaluation := {"decision": is_permitted}
