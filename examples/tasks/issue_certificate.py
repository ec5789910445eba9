"""Issues a certificate, and keeps another one renewed in a PEM file."""

from baokit import Client

with Client.from_env(allowed_mounts=["openbao+pki:pki"]) as client:
    # Issue one certificate.
    uri = "openbao+pki://pki/web"
    issued = client.issue(uri, "app.example.com", alt_names=["www.example.com"], ttl=3600)
    print(issued.certificate.splitlines()[0])  # prints -----BEGIN CERTIFICATE-----
    print("PRIVATE KEY" in issued.private_key.expose_str())  # prints True

    # Keep a certificate renewed.
    with client.keep(uri, "app.example.com") as kept:
        kept.write_pem("app.pem")
        print(kept.current().generation)  # prints 1
        # Run your server here: renewals stop when the handle closes.
