// Package consul serves the parts of Consul's HTTP API that manage a cluster: /v1/agent, /v1/status, /v1/operator and
// /v1/snapshot. Consul's CLI and Go client work with it. See docs/reference/consul.md.
//
// As in Consul, errors are plain text and mostly have status 500, and a success without a result is an empty 200.
// Unlike Consul, a request that fails because there is no leader receives 503.
package consul
