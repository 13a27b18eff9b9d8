/** The Holdfast distributed lock client. Create a client with {@link dev.holdfast.Holdfast}. */
package dev.holdfast;
