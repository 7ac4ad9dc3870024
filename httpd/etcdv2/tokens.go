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

func describeToken(t *access.Token) token {
	d := token{ID: t.ID, Role: t.Role, Creator: t.Creator}
	if t.Expires != 0 {
		at := time.Unix(int64(t.Expires), 0).UTC()
		d.Expires = &at
	}
	return d
}

// serveTokens serves /v2/auth/tokens.
func (h *handler) serveTokens(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	serveAll := func() {
		if !h.beginAuth(ctx, "GET", "POST") {
			return
		}
		if ctx.IsPost() {
			createToken(ctx, r)
			return
		}
		list := []token{}
		for _, t := range r.Access().Tokens {
			if !auth.Expired(&t) {
				list = append(list, describeToken(&t))
			}
		}
		sendJSON(ctx, map[string]any{"tokens": list})
	}
	serveOne := func(id string) {
		if h.beginAuth(ctx, "DELETE") {
			changeAccess(ctx, r, auth.RevokeToken(id))
		}
	}
	serveCollection(ctx, r, serveAll, serveOne)
}

func createToken(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	var in struct {
		Role string
		TTL  int64 // in seconds; 0 means no expiration
	}
	if !decodeBody(ctx, &in) {
		return
	}
	if in.TTL < 0 || in.TTL > maxTokenTTL {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf(
			"ttl must be between 1 and %d seconds (100 years); omit it for a token that does not expire",
			int64(maxTokenTTL)))
		return
	}
	created, text, err := r.Member.CreateToken(context.Background(), r.Caller(), in.Role, time.Duration(in.TTL)*time.Second)
	if succeeded(ctx, r, err) {
		response := describeToken(&created)
		response.Token = text
		httpd.SendJSON(ctx, fasthttp.StatusCreated, response)
	}
}
