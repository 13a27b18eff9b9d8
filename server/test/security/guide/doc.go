// Package guide tests the commands in docs/guides/security.md. It requires bash and curl.
package guide
