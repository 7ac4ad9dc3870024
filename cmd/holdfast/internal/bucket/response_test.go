package bucket

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/node/backup"

	"github.com/stretchr/testify/require"
)

// respondWith returns a fault that responds with status 200 and a body to the first attempts of the matching requests.
func respondWith(body string, attempts int, matches func(*http.Request) bool) func(http.ResponseWriter, *http.Request, int) bool {
	return func(w http.ResponseWriter, r *http.Request, number int) bool {
		if number > attempts || !matches(r) {
			return false
		}
		_, _ = io.Copy(io.Discard, r.Body) // the client reports a broken connection
		w.Header().Set("ETag", `"1"`)
		w.Header().Set("Last-Modified", "Sat, 01 Jan 2000 00:00:00 GMT")
		if number%2 == 0 { // the status precedes the result, whose length is unknown
			_ = http.NewResponseController(w).Flush() // the client reports a broken connection
		}
		_, _ = io.WriteString(w, body)
		return true
	}
}

func readObject(t *testing.T, st backup.Storage, name string) (string, error) {
	file, err := st.Open(t.Context(), name)
	if err != nil {
		return "", err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	return string(content), err
}

func TestErrorWithStatus200IsRetriedAndReported(t *testing.T) {
	const document = `<?xml version="1.0" encoding="UTF-8"?>` + "\n\n  <Error><Code>InternalError</Code><Message>Try again.</Message></Error>"
	hasMethod := func(method string) func(*http.Request) bool {
		return func(r *http.Request) bool { return r.Method == method }
	}
	create := func(size int) func(*testing.T, backup.Storage) error {
		return func(t *testing.T, st backup.Storage) error {
			err := st.Create(t.Context(), "new", writing(make([]byte, size)))
			if err == nil {
				content, err := readObject(t, st, "new")
				require.NoError(t, err)
				require.Len(t, content, size)
			}
			return err
		}
	}
	for name, test := range map[string]struct {
		matches func(*http.Request) bool
		run     func(*testing.T, backup.Storage) error
	}{
		"listing": {matches: isListing, run: func(t *testing.T, st backup.Storage) error {
			found, err := backup.FindAll(t.Context(), st, "", false)
			require.True(t, err != nil || len(found) == 1, "found %v", found)
			return err
		}},
		"download": {matches: hasMethod(http.MethodGet), run: func(t *testing.T, st backup.Storage) error {
			content, err := readObject(t, st, "old")
			require.True(t, err != nil || content == "content", "read %q", content)
			return err
		}},
		"upload":        {matches: hasMethod(http.MethodPut), run: create(1)},
		"part":          {matches: hasMethod(http.MethodPut), run: create(partBytes + 1)},
		"start and end": {matches: hasMethod(http.MethodPost), run: create(partBytes + 1)},
		"deletion": {matches: hasMethod(http.MethodDelete), run: func(t *testing.T, st backup.Storage) error {
			return st.Remove(t.Context(), "old")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				st := s.mustOpen(t, "")
				require.NoError(t, st.Create(t.Context(), "old", writing([]byte("content"))))
				s.setFault(respondWith(document, maxAttempts, test.matches))
				require.ErrorContains(t, test.run(t, st), "Try again.")
				s.setFault(respondWith(document, 1, test.matches))
				require.NoError(t, test.run(t, st))
			})
		})
	}
}

func TestListingMustBeOne(t *testing.T) {
	for body, isValid := range map[string]bool{
		"<html><body>Sign in to continue</body></html>": false,
		"{}":                           false,
		"":                             false,
		"<ListBucketResult/>":          true,
		"\uFEFF <ListBucketResultV2/>": true,
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.setFault(respondWith(body, maxAttempts, isListing))
			_, err := backup.FindAll(t.Context(), s.mustOpen(t, ""), "", false)
			if isValid {
				require.NoError(t, err, body)
			} else {
				require.ErrorContains(t, err, "not a listing", body)
			}
		})
	}
}

func TestPageInResponseToUploadIsNoSuccess(t *testing.T) {
	const page = "<html><body>Sign in to continue</body></html>"
	for _, size := range []int{1, partBytes + 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.setFault(respondWith(page, math.MaxInt, func(*http.Request) bool { return true }))
			st := s.mustOpen(t, "").(*storage)
			require.Error(t, st.upload(t.Context(), "new", "writer", true /* replace */, bytes.NewReader(make([]byte, size))), size)
		})
	}
}

func TestPageInResponseToCompletionIsNoSuccess(t *testing.T) {
	for _, page := range []string{"<html><body>Sign in to continue</body></html>", "  ", ""} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.setFault(respondWith(page, math.MaxInt, isCompletion))
			require.ErrorContains(t, s.mustOpen(t, "").Create(t.Context(), "new", writing(make([]byte, partBytes+1))), "does not confirm")
		})
	}
}

func TestIncompleteListingFails(t *testing.T) {
	const first = "<ListBucketResult><Contents><Key>a</Key></Contents>"
	for _, body := range []string{
		first,
		first + "<Contents><Key>b",
		first + "<IsTruncated>true</IsTruncated></ListBucketResult>",
		first + "<IsTruncated>true</IsTruncated><NextContinuationToken>same</NextContinuationToken></ListBucketResult>",
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.setFault(respondWith(body, math.MaxInt, isListing))
			_, err := backup.FindAll(t.Context(), s.mustOpen(t, ""), "", false)
			require.Error(t, err, body)
		})
	}
}

// This service ignores start-after, and encodes the names.
func TestListingStartsAfterName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.setFault(respondWith(`<ListBucketResult><EncodingType>url</EncodingType>
<Contents><Key>p/d/1</Key></Contents><Contents><Key>p%2Fd/2+%2B</Key><Size>7</Size></Contents></ListBucketResult>`,
			1, func(r *http.Request) bool { return r.URL.Query().Get("start-after") == "p/d/1" }))
		var found []backup.File
		for file, err := range s.mustOpen(t, "p").Find(t.Context(), backup.Query{Dir: "d", After: "d/1"}) {
			require.NoError(t, err)
			found = append(found, file)
		}
		require.Equal(t, []backup.File{{Name: "d/2 +", Size: 7}}, found)
	})
}

func TestDownloadFailsIfServiceIgnoresRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		st := s.mustOpen(t, "")
		require.NoError(t, st.Create(t.Context(), "f", writing(make([]byte, partBytes-1))))
		s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
			r.Header.Del("Range")
			s.next.ServeHTTP(&cutWriter{ResponseWriter: w, left: 3 * partBytes / 5}, r)
			return true
		})
		_, err := readObject(t, st, "f")
		require.ErrorContains(t, err, "cannot resume")
	})
}

func TestUploadSucceedsIfServiceAddsBody(t *testing.T) {
	for _, size := range []int{1, partBytes + 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
				if r.Method != http.MethodPut {
					return false
				}
				s.next.ServeHTTP(w, r)
				_, _ = io.WriteString(w, "OK") // the client reports a broken connection
				return true
			})
			st := s.mustOpen(t, "")
			require.NoError(t, st.Create(t.Context(), "new", writing(make([]byte, size))))
			content, err := readObject(t, st, "new")
			require.NoError(t, err)
			require.Len(t, content, size)
		})
	}
}

func TestObjectThatMentionsErrorIsContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := newService(t).mustOpen(t, "")
		for name, want := range map[string]string{
			"Error": `{"value":"<Error><Code>InternalError</Code></Error>"}`,
			"empty": "",
			"large": "<Error>" + strings.Repeat(" ", maxErrorBytes),
		} {
			require.NoError(t, st.Create(t.Context(), name, writing([]byte(want))))
			content, err := readObject(t, st, name)
			require.NoError(t, err)
			require.Equal(t, want, content)
		}
		found, err := backup.FindAll(t.Context(), st, "", false)
		require.NoError(t, err)
		require.Len(t, found, 3)
	})
}
