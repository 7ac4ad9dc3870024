package daemoncmd

import (
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/valyala/fasthttp/fasthttpadaptor"
)

// pprofTimeout bounds the duration of a profile, which is buffered in memory and blocks other profiles.
const pprofTimeout = 65 * time.Second

// pprofHandler serves Go's profiles. It omits /debug/pprof/cmdline, because the command line may contain secrets.
func pprofHandler() fasthttp.RequestHandler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return fasthttpadaptor.NewFastHTTPHandler(http.TimeoutHandler(mux, pprofTimeout,
		"the profile timed out; request a shorter duration\n"))
}
