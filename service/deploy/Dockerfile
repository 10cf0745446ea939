# Build it at the top of a clone:
#
#	docker build -f service/deploy/Dockerfile -t tidemark .
#
# The image has no shell, and writes only to the volume /data. Without flags, the server listens on the container's loopback.
FROM golang:1.26 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -C service -ldflags '-s -w' -o /out/usr/local/bin/tidemark ./cmd/tidemark && mkdir /out/data
RUN bash .ci/notices /out/usr/share/doc/tidemark/THIRD-PARTY-NOTICES service/cmd/tidemark && cp LICENSE /out/usr/share/doc/tidemark/copyright

FROM scratch
# For backups to S3, and for the command as a client.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/usr /usr
COPY --from=build --chown=65532:65532 /out/data /data
VOLUME /data
USER 65532:65532
ENV PATH=/usr/local/bin TIDEMARK_DATA=/data
EXPOSE 7070 8080 9092
ENTRYPOINT ["tidemark"]
CMD ["serve"]
