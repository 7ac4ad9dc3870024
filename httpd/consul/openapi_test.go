package consul

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/httpd/openapi"
)

// The route table has only the prefixes of these endpoints, so package httpd cannot check that they are documented.
func TestEndpointsAreInOpenAPI(t *testing.T) {
	for _, e := range endpoints {
		assert.Regexp(t, `\n  `+e.Path+`(\{\w+\})?:\n`, string(openapi.Document))
	}
}
