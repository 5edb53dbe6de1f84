# The service as a container image. docs/production.md explains how to run it.

# The binary is linked against the C library of this Debian release, so both stages must name the same one.
FROM docker.io/library/rust:1-trixie AS build
WORKDIR /source
COPY Cargo.toml Cargo.lock build.rs ./
COPY src src
COPY assets assets
# Cargo refuses a manifest whose benchmarks or examples are missing.
COPY benches benches
COPY examples examples
COPY packaging/notices.sh packaging/
RUN mkdir /notices \
    && bash packaging/notices.sh > /notices/crates.txt \
    && install -m 644 "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" /notices/rust.html \
    && cargo install --locked --path . --root /installed \
    && rm -rf target

FROM docker.io/library/debian:trixie-slim
# ssh refuses to run as a user who has no entry in /etc/passwd.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates curl openssh-client tini \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 10001 --user-group --create-home dropscale
COPY --from=build /installed/bin/dropscale /usr/bin/dropscale
COPY --from=build /notices /usr/share/doc/dropscale/notices
COPY --chmod=644 LICENSE /usr/share/doc/dropscale/copyright
COPY --chmod=755 packaging/container/start.sh /usr/bin/dropscale-start

# A number lets Kubernetes verify that the user is not root.
USER 10001:10001
ENV HOME=/home/dropscale
WORKDIR /home/dropscale
# With -s, tini also collects ended ssh processes on a platform that has its own process 1.
ENTRYPOINT ["/usr/bin/tini", "-s", "--", "/usr/bin/dropscale-start"]
