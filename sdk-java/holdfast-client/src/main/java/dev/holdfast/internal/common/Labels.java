package dev.holdfast.internal.common;

import dev.holdfast.Claim;
import java.util.List;
import java.util.stream.Collectors;

/** Formats claims for error messages and telemetry. */
public final class Labels {
  private Labels() {}

  public static String of(List<Claim> claims) {
    if (claims.size() == 1) {
      return claims.get(0).name();
    }
    String first = claims.stream().limit(3).map(Claim::name).collect(Collectors.joining(", "));
    return claims.size() > 3 ? first + " and " + (claims.size() - 3) + " more" : first;
  }
}
