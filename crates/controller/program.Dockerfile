# Builds the program `hoist-controller` for hosts of any of the two platforms, without an emulator.
# Hoist prints the command if it lacks that program: see docs/reference/install.md.

FROM --platform=$BUILDPLATFORM rust:1.100-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends python3-venv
WORKDIR /source
COPY . .
ARG TARGETARCH
# That file would make rustup download another toolchain.
RUN rm rust-toolchain.toml \
    && machine=$(echo "$TARGETARCH" | sed 's/amd64/x86_64/; s/arm64/aarch64/') \
    && setup/cross "$machine-unknown-linux-musl" build --release \
        --package hoist-controller --features program --example hoist-controller \
    && install -D target/*/release/examples/hoist-controller "/built/hoist-controller-$machine"

FROM scratch
COPY --from=build /built /
