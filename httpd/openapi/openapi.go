package openapi

import (
	_ "embed" // for Document

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/node"
)

// Document is the OpenAPI 3.0 document in YAML. It must not be modified.
//
//go:embed openapi.yaml
var Document []byte

// API returns the route of the document. The route is public because the document is part of the binary and reveals
// nothing about the node or its cluster.
func API() *httpd.API {
	return &httpd.API{
		Routes: []httpd.Route{
			{Path: "/openapi.yaml", Read: node.Public, Write: node.Public, Serve: serve, Local: httpd.AllStates},
		},
	}
}

func serve(ctx *fasthttp.RequestCtx, _ *httpd.Request) {
	if httpd.Allows(ctx, "GET", "HEAD") {
		ctx.Response.Header.SetContentType("application/yaml")
		ctx.Response.SetBodyRaw(Document)
	}
}
