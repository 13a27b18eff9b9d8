package serve

import (
	"net/http"
	"net/url"
	"time"

	connectcors "connectrpc.com/cors"
	"github.com/rs/cors"

	"github.com/holdfast-dev/holdfast/server/internal/config"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
)

// preflightMaxAge is how long browsers may cache a preflight response. Chromium allows at most 2h.
const preflightMaxAge = 2 * time.Hour

// withCORS allows cross-origin requests from origins, without credentials such as cookies. If
// origins is empty, it sends no CORS headers, so browsers block such requests.
func withCORS(origins []string, handler http.Handler) http.Handler {
	if len(origins) == 0 {
		return handler
	}
	return cors.New(cors.Options{
		AllowedOrigins: origins,
		AllowedMethods: connectcors.AllowedMethods(),
		AllowedHeaders: append(connectcors.AllowedHeaders(), "Authorization", "Traceparent", "Tracestate", "Baggage", rpc.MinEpochHeader),
		ExposedHeaders: append(connectcors.ExposedHeaders(), "WWW-Authenticate", "Retry-After"),
		MaxAge:         int(preflightMaxAge.Seconds()),
	}).Handler(handler)
}

// checkOrigin accepts "*" or an HTTP(S) origin without a path.
func checkOrigin(origin string) error {
	if origin == "*" {
		return nil
	}
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || origin != u.Scheme+"://"+u.Host {
		return config.Errorf("use scheme://host[:port], such as https://app.example.com, or * for all origins", "%q is not an origin", origin)
	}
	return nil
}
