# The FastAPI application in examples/crudservice. Build it from the repository root:
#   docker build -f examples/deploy/crudservice.Dockerfile -t crudservice:0.12.0 .
FROM docker.io/library/rust:1.100.1-slim-bookworm AS rust

FROM docker.io/library/python:3.15.1-bookworm AS build
COPY --from=rust /usr/local/cargo /usr/local/cargo
COPY --from=rust /usr/local/rustup /usr/local/rustup
ENV CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup PATH=/usr/local/cargo/bin:$PATH
WORKDIR /source
COPY . .
RUN MATURIN_PEP517_ARGS="--profile wheel" \
    pip install --no-cache-dir --prefix=/installed ./python fastapi==0.162.5 uvicorn==0.54.0

FROM docker.io/library/python:3.15.1-slim-bookworm
COPY --from=build /installed /usr/local
COPY examples/crudservice /app
USER 65532:65532
# In production, the application won't listen on this address with SECRETS_API_REQUIRE_AUTH=false.
ENV BIND=0.0.0.0:8000 ENVIRONMENT=production SECRETS_API_REQUIRE_AUTH=true
EXPOSE 8000
ENTRYPOINT ["python", "/app/app.py"]
