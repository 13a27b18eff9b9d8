/** An extension for JUnit 5 and later. The application's tests provide JUnit, which the client does not depend on. */
package dev.holdfast.testing.junit;
