package bucket

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// maxErrorBytes is the size from which a download cannot be an error document.
const maxErrorBytes = 4 << 10

// isListing reports whether a request lists objects.
func isListing(r *http.Request) bool { return r.URL.Query().Has("list-type") }

// isSingleUpload reports whether a request uploads a whole object. S3 confirms it with an empty response.
func isSingleUpload(r *http.Request) bool {
	return r.Method == http.MethodPut && !r.URL.Query().Has("uploadId")
}

// isCompletion reports whether a request completes a multipart upload.
func isCompletion(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
}

// isObjectContent reports whether a response is a download that is too large to be an error document. Such a document has no
// Content-Length if its status was sent early, so this buffers the beginning of the body.
func isObjectContent(r *http.Request, response *http.Response) bool {
	if r.Method != http.MethodGet || isListing(r) || response.StatusCode >= http.StatusMultipleChoices {
		return false
	}
	buffered := bufio.NewReaderSize(response.Body, maxErrorBytes)
	response.Body = struct {
		io.Reader
		io.Closer
	}{buffered, response.Body}
	_, err := buffered.Peek(maxErrorBytes) // the next read repeats an error
	return err == nil
}

// checkResponse checks the content of a response that has status 200. S3 sends that status before it knows the result, and a
// proxy may send it with its own page. The SDK would take either for a download, an empty listing or a completed write.
//
// An error document gets status 500, so that the SDK retries the request and reports the service's message. The SDK drops the
// region in an error document, so that is copied to the header.
func checkResponse(r *http.Request, response *http.Response, content []byte) error {
	if response.StatusCode != http.StatusOK {
		var document struct{ Region string }
		if xml.Unmarshal(content, &document) == nil && response.Header.Get(regionHeader) == "" {
			response.Header.Set(regionHeader, document.Region)
		}
		return nil
	}
	switch root := rootElement(content); {
	case root == "Error":
		response.StatusCode = http.StatusInternalServerError
	case isListing(r) && !strings.HasPrefix(root, "List"): // services differ in the rest of the name
		return fmt.Errorf("the response is not a listing of objects, but begins with %.40q", content)
	case isSingleUpload(r) && len(content) > 0, isCompletion(r) && !strings.HasPrefix(root, "Complete"):
		// resolveUpload then checks whether the object exists.
		return fmt.Errorf("the response does not confirm the upload, but begins with %.40q", content)
	}
	return nil
}

// rootElement returns the name of the first element of an XML document, or "" if content is not XML.
func rootElement(content []byte) string {
	decoder := xml.NewDecoder(bytes.NewReader(content))
	for {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		switch token := token.(type) {
		case xml.StartElement:
			return token.Name.Local
		case xml.CharData:
			if len(bytes.Trim(token, " \t\r\n\uFEFF")) > 0 {
				return "" // for example, a JSON file whose strings contain XML
			}
		}
	}
}
