# The Secrets API. Build it from the repository root:
#   docker build -f examples/deploy/secrets-api.Dockerfile -t secrets-api:0.12.0 .
FROM docker.io/library/rust:1.100.1-slim-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --release --locked -p secrets-api

FROM docker.io/library/debian:12.11-slim
# CA certificates for verifying the OIDC issuer.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/secrets-api /usr/local/bin/
USER 65532:65532
ENV BIND=0.0.0.0:8000 ENVIRONMENT=production
EXPOSE 8000
ENTRYPOINT ["secrets-api"]
