package httpd

import (
	"fmt"
	"time"

	"github.com/valyala/fasthttp"

	"holdfast/httpd/credentials"
	"holdfast/kernel"
)

// maxTokenTTL is the longest time to live of a token, 100 years, in seconds.
const maxTokenTTL = kernel.MaxTTLSeconds

// token is a token in answers. etcd v2 has none.
type token struct {
	ID      string     `json:"id"`
	Role    string     `json:"role"`
	Expires *time.Time `json:"expires,omitempty"`
	Creator string     `json:"creator,omitempty"`
	// Token is the text that proves it. It is only in the answer that creates it.
	Token string `json:"token,omitempty"`
}

func describeToken(t *kernel.Token) token {
	d := token{ID: t.ID, Role: t.Role, Creator: t.Creator}
	if t.Expires != 0 {
		at := time.Unix(int64(t.Expires), 0).UTC()
		d.Expires = &at
	}
	return d
}

// serveTokens serves /v2/auth/tokens and what is below.
func (s *Server) serveTokens(ctx *fasthttp.RequestCtx, x *requestState) {
	id, ok := nameIn(x.path)
	switch {
	case !ok:
		sendMessage(ctx, fasthttp.StatusBadRequest, "Invalid path")
	case id != "":
		if !s.beginAuth(ctx, "DELETE") {
			s.changeAccess(ctx, x, func(a *kernel.Access) (*kernel.Access, error) {
				if a.Token(id) == nil {
					return nil, refusef(fasthttp.StatusNotFound, "Token %s does not exist.", id)
				}
				return a.WithoutToken(id), nil
			})
		}
	case s.beginAuth(ctx, "GET", "POST"):
	case ctx.IsPost():
		s.createToken(ctx, x)
	default:
		list := []token{}
		a := x.users()
		for i := range a.Tokens {
			if !credentials.Expired(&a.Tokens[i]) {
				list = append(list, describeToken(&a.Tokens[i]))
			}
		}
		sendJSON(ctx, map[string][]token{"tokens": list})
	}
}

func (s *Server) createToken(ctx *fasthttp.RequestCtx, x *requestState) {
	var in struct {
		Role string
		TTL  int64 // seconds; 0: for ever
	}
	if !decodeBody(ctx, &in) {
		return
	}
	if in.TTL < 0 || in.TTL > maxTokenTTL {
		sendMessage(ctx, fasthttp.StatusBadRequest, fmt.Sprintf("ttl must be between 1 and %d seconds (100 years); omit it for a token that does not expire", int64(maxTokenTTL)))
		return
	}
	expires := time.Time{}
	if in.TTL > 0 {
		expires = time.Now().Add(time.Duration(in.TTL) * time.Second)
	}
	created, text := credentials.NewToken(in.Role, expires)
	if !s.changeAccess(ctx, x, func(a *kernel.Access) (*kernel.Access, error) {
		if roleNamed(a, in.Role) == nil {
			return nil, noRole(in.Role)
		}
		c := newCaller(&ctx.Request.Header, x)
		if a.Enabled && s.replica.FeatureLevel() >= kernel.PrivilegedLevel && !credentials.IsOwner(s.ownerFile, c.authorization) {
			who, err := s.identify(a, c)
			if err != nil {
				return nil, err
			}
			created.Creator = who.TokenCreator(a)
		}
		return a.WithToken(created, uint64(time.Now().Unix())), nil
	}) {
		return
	}
	answer := describeToken(&created)
	answer.Token = text
	sendJSON(ctx, answer)
	ctx.SetStatusCode(fasthttp.StatusCreated)
}
