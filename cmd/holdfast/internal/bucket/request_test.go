package bucket

import (
	"bytes"
	"io/fs"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"holdfast/node/backup"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const bucketRegion = "eu-west-1"

// wrongRegion is a response to a request that was signed for another region than bucketRegion.
type wrongRegion struct {
	status   int
	elements string
	// hasHeader reports whether the response to a request has the regionHeader.
	hasHeader func(*http.Request) bool
}

func (e wrongRegion) write(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Location", "http://elsewhere.test/")
	if e.hasHeader(r) {
		w.Header().Set(regionHeader, bucketRegion)
	}
	writeError(w, e.status, e.elements)
}

func TestEveryRequestFollowsBucketToItsRegion(t *testing.T) {
	isHeadBucket := func(r *http.Request) bool { return r.Method == http.MethodHead && r.URL.Path == "/"+testBucket }
	always := func(*http.Request) bool { return true }
	never := func(*http.Request) bool { return false }
	for name, response := range map[string]wrongRegion{
		"301":                {http.StatusMovedPermanently, "<Code>PermanentRedirect</Code>", always},
		"307":                {http.StatusTemporaryRedirect, "<Code>TemporaryRedirect</Code>", always},
		"307 without header": {http.StatusTemporaryRedirect, "<Code>TemporaryRedirect</Code>", isHeadBucket},
		"400 without header": {http.StatusBadRequest, "<Code>IllegalLocationConstraintException</Code>", isHeadBucket},
		"400 with element":   {http.StatusBadRequest, "<Code>AuthorizationHeaderMalformed</Code><Region>" + bucketRegion + "</Region>", never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				var redirects atomic.Int32
				s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
					assert.Equal(t, s.addr, r.Host, "the endpoint is explicit")
					if signedRegion(r) == bucketRegion {
						return false
					}
					redirects.Add(1)
					response.write(w, r)
					return true
				})
				s.useAllRequests(t, func() backup.Storage { return s.mustOpen(t, "") })
				for _, size := range []int{1, partBytes + 1} { // these uploads do not begin with HEAD
					st := s.mustOpen(t, "").(*storage)
					content := bytes.Repeat([]byte("x"), size)
					require.NoError(t, st.upload(t.Context(), strconv.Itoa(size), "writer", true /* replace */, bytes.NewReader(content)))
					redirects.Store(0)
					got, err := readObject(t, st, strconv.Itoa(size))
					require.NoError(t, err)
					require.Equal(t, string(content), got)
					require.Zero(t, redirects.Load(), "the region is remembered")
				}
			})
		})
	}
}

func TestRedirectSelectsRegionalEndpoint(t *testing.T) {
	for region, wantHosts := range map[string]string{
		"us-west-2":       "backups.s3-fips.us-east-1.amazonaws.com backups.s3-fips.us-west-2.amazonaws.com ",
		"elsewhere.test/": "backups.s3-fips.us-east-1.amazonaws.com ",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.useTLS(t)
			setVariables(t, "AWS_ENDPOINT_URL= AWS_USE_FIPS_ENDPOINT=true")
			hosts := ""
			s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
				hosts += r.Host + " "
				w.Header().Set(regionHeader, region)
				writeError(w, http.StatusMovedPermanently, "<Code>PermanentRedirect</Code>")
				return true
			})
			require.ErrorContains(t, s.mustOpen(t, "").Remove(t.Context(), "f"), "the bucket is in region "+strconv.Quote(region))
			require.Equal(t, wantHosts, hosts)
		})
	}
}

// Some services send the header with every response, and accept only another region in the signature.
func TestOtherErrorsKeepRegion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
			assert.Equal(t, "us-east-1", signedRegion(r))
			w.Header().Set(regionHeader, bucketRegion)
			return false
		})
		s.useAllRequests(t, func() backup.Storage { return s.mustOpen(t, "") })
	})
}

func TestErrorHasMessageOfService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.setFault(func(w http.ResponseWriter, _ *http.Request, _ int) bool {
			writeError(w, http.StatusNotFound, "<Code>NoSuchBucket</Code><Message>No such bucket</Message><RequestId>1</RequestId>")
			return true
		})
		st := s.mustOpen(t, "")
		_, openErr := st.Open(t.Context(), "f")
		_, findErr := backup.FindAll(t.Context(), st, "", false)
		for _, err := range []error{openErr, findErr} {
			assert.EqualError(t, err, "No such bucket (NoSuchBucket, HTTP status 404)")
			assert.NotErrorIs(t, err, fs.ErrNotExist)
		}
	})
}
