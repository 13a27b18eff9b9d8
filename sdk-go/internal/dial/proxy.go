package dial

import (
	"net/http"
	"net/url"
)

// Proxy is the http.Transport.Proxy of every connection pool. Requests to https endpoints follow
// HTTPS_PROXY and NO_PROXY. Requests to http endpoints are never proxied, because a forward proxy
// does not carry HTTP/2 without TLS.
func Proxy(request *http.Request) (*url.URL, error) {
	if request.URL.Scheme != "https" {
		return nil, nil
	}
	return http.ProxyFromEnvironment(request)
}
