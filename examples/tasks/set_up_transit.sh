bao secrets enable transit
bao write -f transit/keys/customers
