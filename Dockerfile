# The image contains only the holdfast binary and the public CA certificates. See docs/containers.md.
ARG GO_IMAGE=golang:1.26

FROM ${GO_IMAGE} AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /image/usr/bin/holdfast ./cmd/holdfast \
 && install -D -m 644 /etc/ssl/certs/ca-certificates.crt /image/etc/ssl/certs/ca-certificates.crt \
 && install -D -m 644 LICENSE /image/usr/share/doc/holdfast/LICENSE \
 && install -d -o 65532 -g 65532 /image/data \
 && install -d -m 1777 /image/tmp

FROM scratch
COPY --from=build /image/ /
ENV PATH=/usr/bin
USER 65532:65532
# The default data directory, holdfast.data or NAME.holdfast, is relative to the working directory.
WORKDIR /data
VOLUME /data
EXPOSE 2379 2380 2380/udp 4200
HEALTHCHECK --interval=10s --timeout=6s --start-period=1m CMD ["holdfast", "ready"]
ENTRYPOINT ["holdfast"]
CMD ["agent", "--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://127.0.0.1:2379", "--listen-ops-urls=http://0.0.0.0:4200"]
