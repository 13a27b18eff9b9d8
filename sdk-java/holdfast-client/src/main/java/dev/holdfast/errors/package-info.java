/** Unchecked exceptions, each with a {@link dev.holdfast.errors.Reason}. */
package dev.holdfast.errors;
