// Package install follows the documented install commands outside the checkout, with a clone of HEAD in place of
// the public repository, and takes a lock with each result. It tests what is committed, and needs the package registries.
package install
