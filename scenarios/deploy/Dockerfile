# An image with the `steadfast` command. From the root of the repository:
#
#   git archive HEAD | docker build --file scenarios/deploy/Dockerfile --tag steadfast -
FROM rust:1.100-trixie AS build
WORKDIR /source
COPY . .
RUN cargo build --profile dist --locked --bin steadfast

FROM debian:trixie-slim
COPY --from=build /source/target/dist/steadfast /usr/local/bin/steadfast
WORKDIR /sweep
ENTRYPOINT ["steadfast"]
