bao secrets enable -max-lease-ttl=8760h pki
bao write -field=certificate pki/root/generate/internal common_name="Example CA" key_type=ec ttl=8760h > ca.pem
bao write pki/roles/web allowed_domains=example.com allow_subdomains=true key_type=ec ttl=24h max_ttl=72h
