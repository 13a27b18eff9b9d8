// Package authn tests authentication with real server and CLI processes and a real OIDC provider.
// It needs Node.js, npm and curl, and installs oidc-provider under .cache.
package authn
