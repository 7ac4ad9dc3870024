# The default image contains only the holdfast binary and the public CA certificates. The target "etcd" replaces etcd's
# image. See docs/guides/containers.md.
ARG GO_IMAGE=golang:1.27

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

FROM build AS build-etcd
WORKDIR /src/jepsen/external/etcd37
RUN install -d /image/usr/local/bin /image/var/lib/etcd \
 && mv /image/usr/bin/holdfast /image/usr/local/bin/etcd \
 && ln -s etcd /image/usr/local/bin/holdfast \
 && rmdir /image/usr/bin /image/data \
 && CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /image/usr/local/bin/ go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3 \
 && install -D -m 644 "$(go list -m -f '{{.Dir}}' go.etcd.io/etcd/etcdctl/v3)/LICENSE" /image/usr/share/doc/etcd/LICENSE

# Like etcd's image, this one runs as root and has no entry point.
FROM scratch AS etcd
COPY --from=build-etcd /image/ /
ENV PATH=/usr/local/bin
WORKDIR /var/lib/etcd
EXPOSE 2379 2380
CMD ["etcd"]

# The last stage is the default target.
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
