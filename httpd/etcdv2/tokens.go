package etcdv2

import (
	"context"
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd"
	"holdfast/kernel/access"
	"holdfast/kernel/clustertime"
	"holdfast/node/auth"
)

// maxTokenTTL is the longest time to live of a token, 100 years, in seconds.
const maxTokenTTL = clustertime.MaxTTLSeconds

// token is the JSON form of a token. Tokens are an extension of etcd's v2 API.
type token struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Expires *time.Time `json:"expires,omitempty"`
	Creator string     `json:"creator,omitempty"`
	// Token is the secret. It is returned only when the token is created.
	Token string `json:"token,omitempty"`
}

// describeToken returns the JSON form of a token, without its secret.
func describeToken(t *access.Token) token {
	described := token{ID: t.ID, Role: t.Role, Creator: t.Creator}
	if t.Expires != 0 {
		expires := time.Unix(int64(t.Expires), 0).UTC()
		described.Expires = &expires
	}
	return described
}

// serveTokens serves /v2/auth/tokens. POST creates a token, and GET lists those that have not expired.
func (h *handler) serveTokens(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	if !httpd.Allows(ctx, "GET", "POST") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)

	if ctx.IsPost() {
		createToken(ctx, r)
		return
	}
	tokens := []token{} // encoded as [] rather than null
	for _, stored := range r.Access().Tokens {
		if !auth.Expired(&stored) {
			tokens = append(tokens, describeToken(&stored))
		}
	}
	sendJSON(ctx, map[string]any{"tokens": tokens})
}

// serveToken serves /v2/auth/tokens/ID, where DELETE revokes the token.
func (h *handler) serveToken(ctx *fasthttp.RequestCtx, r *httpd.Request, id string) {
	if !httpd.Allows(ctx, "DELETE") {
		return // responded with status 405
	}
	h.setAuthHeaders(ctx)
	serveAccessChange(ctx, r, auth.RevokeToken(id))
}

// createToken creates a token for the requested role. The response is the only one that contains its secret.
func createToken(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	var request struct {
		Role string
		TTL  int64 // in seconds; 0 means no expiration
	}
	if !decodeBody(ctx, &request) {
		return
	}
	if request.TTL < 0 || request.TTL > maxTokenTTL {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(
			"ttl must be between 1 and %d seconds (100 years); omit it for a token that does not expire",
			int64(maxTokenTTL)))
		return
	}

	ttl := time.Duration(request.TTL) * time.Second
	created, secret, err := r.Member.CreateToken(context.Background(), r.Caller(), request.Role, ttl)
	if err != nil {
		sendManagementError(ctx, r, err)
		return
	}
	response := describeToken(&created)
	response.Token = secret
	httpd.SendJSON(ctx, fasthttp.StatusCreated, response)
}
