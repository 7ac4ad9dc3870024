// Package openapi serves the OpenAPI document that describes all of Holdfast's HTTP APIs.
//
// The document, openapi.yaml, is maintained by hand, except for the sections on the v3 gateway. Tests compare it with
// the route tables, and jepsen/external/clients validates a running member's responses against it.
package openapi
