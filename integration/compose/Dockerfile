# One static binary, and CA certificates. The last stage is what `docker build` makes and needs a registry for the Go image;
# `--target local` takes bin/clade as `make build` has made it, and needs none. The local stage comes first: the classic
# builder runs all stages up to the wanted one.
FROM scratch AS local
COPY bin/clade /clade
ENTRYPOINT ["/clade"]

FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o /clade ./cmd/clade

FROM scratch AS release
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /clade /clade
ENTRYPOINT ["/clade"]
