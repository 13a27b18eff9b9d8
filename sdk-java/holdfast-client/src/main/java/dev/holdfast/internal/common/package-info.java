/** Utilities shared by the api, session and transport packages. */
package dev.holdfast.internal.common;
