package dev.holdfast.internal.common;

import static org.junit.jupiter.api.Assertions.assertEquals;

import org.junit.jupiter.api.Test;

/** HF-11.19. */
class ProcessMetadataTest {
  @Test
  void programIsBoundedAndContainsNoArgument() {
    assertEquals("Billing", ProcessMetadata.program("com.example.Billing /secret.jar", "lib.jar"));
    assertEquals("Billing", ProcessMetadata.program("shop/com.example.Billing secret", ""));
    assertEquals("billing.jar", ProcessMetadata.program("/my apps/billing.jar secret", "/my apps/billing.jar"));
    assertEquals("java", ProcessMetadata.program("", ""));
    String padlock = Character.toString(0x1F512);
    assertEquals("a" + padlock.repeat(63), ProcessMetadata.program("a" + padlock.repeat(100), ""));
  }
}
