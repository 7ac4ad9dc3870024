package httpd

import (
	"holdfast/node"

	"github.com/valyala/fasthttp"
)

// DataRoute returns a read-only JSON route that the console may poll. Browsers must not cache its responses.
func DataRoute(path string, need node.Permission, local node.State, serve Handler) Route {
	return Route{
		Path:   path,
		Read:   need,
		Write:  max(need, node.AnyUser),
		Local:  local,
		Polled: true,
		Error:  SendMessage,
		Serve: func(ctx *fasthttp.RequestCtx, r *Request) {
			if !Allows(ctx, "GET", "HEAD") {
				return
			}
			ctx.Response.Header.Set(fasthttp.HeaderCacheControl, "no-store")
			serve(ctx, r)
		},
	}
}

// SendMessage sends an error as the JSON object {"message": message}.
func SendMessage(ctx *fasthttp.RequestCtx, status int, message string) {
	SendJSON(ctx, status, map[string]string{"message": message})
}

// DenyWithMessage is the [API.Deny] for routes that the console uses. It omits WWW-Authenticate, which would open the
// browser's own prompt.
func DenyWithMessage(ctx *fasthttp.RequestCtx, _ *Request, status int) {
	if status == fasthttp.StatusUnauthorized {
		SendMessage(ctx, status, "invalid or missing credentials")
	} else {
		SendMessage(ctx, status, "permission denied")
	}
}
