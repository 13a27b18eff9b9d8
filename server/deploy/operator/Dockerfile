# Run `make operator-image`, or prepare the build context and use your own builder:
#
#   make operator-image-context IMAGE_ARCH="amd64 arm64"
#   docker buildx build --platform linux/amd64,linux/arm64 -f server/deploy/operator/Dockerfile .cache/operator-image
FROM scratch
ARG TARGETARCH
ARG VERSION=0.1.0

LABEL org.opencontainers.image.title="Holdfast operator" \
      org.opencontainers.image.description="Kubernetes operator for Holdfast" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.licenses="Apache-2.0"

COPY licenses/ /usr/share/licenses/holdfast/
COPY $TARGETARCH/holdfast-operator /usr/bin/holdfast-operator

# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 65532:65532
ENTRYPOINT ["/usr/bin/holdfast-operator"]
