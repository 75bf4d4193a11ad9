# The image for `x-pool.controller.image`. Build it at the root of the repository, for the platform
# of the hosts:
#
#   docker build --platform linux/amd64 --tag hoist-controller:0.2.0 --file crates/controller/Dockerfile .

FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# That file would make rustup download another toolchain.
RUN rm rust-toolchain.toml \
    && cargo build --locked --release --package hoist-controller --features program --example hoist-controller

# The program has its own root certificates and time zones.
FROM debian:bookworm-slim
COPY --from=build /source/target/release/examples/hoist-controller /usr/local/bin/
