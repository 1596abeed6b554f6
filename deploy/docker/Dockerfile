# An image with only the static binary, licence texts and public CAs. Build it from the repository root:
#   docker build -f deploy/docker/Dockerfile -t warren .
# See docs/operate/containers.md for how to run it.
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN deploy/licenses >/THIRD-PARTY-LICENSES.txt
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w" -o /warren ./cmd/warren \
 && mkdir /data && chown 65532:65532 /data

FROM scratch
COPY --from=build /warren /warren
COPY --from=build /THIRD-PARTY-LICENSES.txt /usr/share/warren/
# To verify OAuth issuers and the remote brokers of shovels.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new named volume inherits the owner of this directory.
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
ENV WARREN_DATA_DIR=/data WARREN_ANONYMOUS=none
VOLUME /data
EXPOSE 5670 5671 5672 5680 5690 5690/udp 15672
STOPSIGNAL SIGTERM
# Check liveness, not readiness: an orchestrator must not restart a node that is waiting for its
# peers or catching up. The long start period allows for restoring a large state.
HEALTHCHECK --interval=5s --timeout=4s --start-period=1h CMD ["/warren", "health", "--live"]
ENTRYPOINT ["/warren"]
CMD ["serve"]
