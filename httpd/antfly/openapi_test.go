package antfly

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/httpd/openapi"
)

// The route table has only the prefixes of these endpoints, so package httpd cannot check that they are documented.
func TestEndpointsAreInOpenAPI(t *testing.T) {
	for _, e := range endpoints {
		assert.Regexp(t, `\n  `+prefixes[0]+e.Path+`(\{\w+\})?:\n`, string(openapi.Document))
	}
}
