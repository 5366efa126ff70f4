# The build context is the dist directory from make release; see docs/operate/operations.md.
FROM scratch
ARG TARGETARCH=amd64
COPY queend-linux-${TARGETARCH} /queend
COPY queend-linux-${TARGETARCH}.THIRD-PARTY.txt /THIRD-PARTY.txt
# For a bucket or an identity provider behind HTTPS.
COPY ca-certificates.crt /etc/ssl/certs/
# Empty directories, from which a volume takes its owner. A drill, an undo and an import need the second.
COPY --chown=65532:65532 empty /queen-data
COPY --chown=65532:65532 empty /tmp
USER 65532:65532
# The broker then asks for tokens or an address, instead of listening on a loopback address that nobody can reach.
ENV QUEEN_IN_CONTAINER=true
ENV QUEEN_DATA_DIR=/queen-data
VOLUME /queen-data
EXPOSE 6632
# Failures do not count while a start restores the backup or reads the log; the first success ends that period.
HEALTHCHECK --interval=10s --timeout=10s --start-period=24h CMD ["/queend", "health"]
ENTRYPOINT ["/queend"]
