package agent

import (
	"errors"
	"io"
	"net/http"
	"sync/atomic"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// proxyUpload streams an upload to a member. An upload cannot be replayed, so the agent first finds a member that
// accepts its requests.
func (a *Agent) proxyUpload(ctx *fasthttp.RequestCtx, r *httpd.Request, out *request) {
	_, member, err := a.query(r.Caller(), versionPath)
	if err != nil {
		r.Unavailable(ctx, err.Error())
		return
	}
	u := &upload{agent: a, member: member, request: out}
	r.Receive(ctx, u, u.send)
}

// upload is an upload on its way to a member. It implements [httpd.Upload].
type upload struct {
	agent   *Agent
	member  *upstream
	request *request
	ended   atomic.Bool // the member has responded or failed
}

// Permitted implements httpd.Upload. The member checks the client's permission.
func (u *upload) Permitted() bool { return !u.ended.Load() }

// Close implements httpd.Upload.
func (u *upload) Close() {}

// send streams body to the member, and returns the response for the client.
func (u *upload) send(body io.Reader) (status int, text string) {
	// The transport may read a request's body after the response has arrived, but body is valid only during this call.
	pipeReader, pipeWriter := io.Pipe()
	u.request.kind = slowRequest
	u.request.upload = pipeReader
	done := make(chan struct{})
	go func() {
		defer close(done)
		status, text = u.roundTrip()
		u.ended.Store(true)
		_ = pipeReader.Close() // never fails
	}()
	_, err := io.Copy(pipeWriter, body)
	_ = pipeWriter.CloseWithError(err) // never fails
	<-done
	if errors.Is(err, httpd.ErrSlowUpload) {
		return http.StatusRequestTimeout, err.Error() + "\n"
	}
	return status, text
}

// roundTrip sends the upload to the member, and returns the response for the client. If the member's response is lost,
// the outcome is unknown, because the member may have applied the upload.
func (u *upload) roundTrip() (status int, text string) {
	agent := u.agent
	resp, err := agent.client.send(agent.ctx, agent.node.Upstream(), u.member, u.request)
	if errors.Is(err, errNoResponse) {
		return http.StatusInternalServerError, node.ErrUnknown.Error()
	}
	if err != nil {
		return http.StatusServiceUnavailable, err.Error()
	}
	defer resp.Body.Close()
	content, err := io.ReadAll(io.LimitReader(resp.Body, largeBodyBytes))
	if err != nil {
		return http.StatusInternalServerError, node.ErrUnknown.Error()
	}
	return resp.StatusCode, string(content)
}
