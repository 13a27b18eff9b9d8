// Package access tests access control against a three-node cluster with TLS. Its central test derives
// the list of methods from the protobuf descriptors, so a new method fails until it has a case.
package access
