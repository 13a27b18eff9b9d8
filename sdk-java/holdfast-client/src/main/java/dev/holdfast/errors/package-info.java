/** Unchecked exceptions: one subclass of {@link dev.holdfast.errors.HoldfastException} for each reason. */
package dev.holdfast.errors;
