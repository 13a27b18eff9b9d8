// Package rpc serves the Holdfast API over Connect, gRPC and gRPC-Web.
//
// Every request follows one path: request_filter.go, codec.go, interceptors.go, and then a method
// in one of the *_service.go files. Writes continue to package router, which executes them on the
// leader. Reads are served from the local lock table. See DESIGN.md for details.
package rpc
