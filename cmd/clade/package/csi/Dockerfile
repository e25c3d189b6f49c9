# The image of the CSI plugin: the program, and what it runs to connect, encrypt, format and mount volumes. In this directory:
#   cp /usr/bin/clade . && docker build -t REGISTRY/clade-csi:0.17.0 .
# Debian 12, because newer versions of mkfs make file systems that older kernels cannot mount.
FROM debian:12-slim
ARG PACKAGES="e2fsprogs xfsprogs util-linux mount kmod libnbd-bin cryptsetup-bin dmsetup ca-certificates"
RUN apt-get update -q \
 && DEBIAN_FRONTEND=noninteractive apt-get install -yq --no-install-recommends $PACKAGES \
 && rm -rf /var/lib/apt/lists
COPY clade /usr/bin/clade
ENTRYPOINT ["/usr/bin/clade"]
