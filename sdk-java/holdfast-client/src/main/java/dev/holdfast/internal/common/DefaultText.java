package dev.holdfast.internal.common;

import java.util.List;
import java.util.Objects;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Finds the output of {@link Object#toString} in a lock name (HF-11.36). Such a name differs between objects and
 * processes, so it excludes nobody.
 *
 * <p>The text is a class name, "@" and a hash code, but so are {@code Build@20240105} and the start of
 * {@code ann.Lee@12345.com}. A name in doubt is therefore refused only if the class exists.
 */
public final class DefaultText {
  private static final int MAX_NAME_LENGTH = 1024; // the server refuses longer names
  private static final int MAX_TYPE_LENGTH = 200;
  /** All but one in 32,768 identity hash codes have at least five digits. */
  private static final Pattern HASH = Pattern.compile("@[1-9a-f][0-9a-f]{4,7}(?![0-9a-zA-Z])(?<domain>[.-]\\w)?");
  private static final Pattern TYPE = Pattern.compile("[\\p{L}\\p{N}_$.]+$");
  /** Arrays, lambdas, and nested, anonymous and proxy classes. */
  private static final Pattern GENERATED_TYPE =
      Pattern.compile("(\\[[ZBCSIJFD]|\\[L[\\w.$]+;|\\w\\$[\\w$]+(/0x\\p{XDigit}+)?|\\$Proxy\\d+)$");
  private static final Pattern QUALIFIED_TYPE = Pattern.compile("[a-z]\\w*\\.\\p{Lu}[\\p{L}\\p{N}_]*$");
  /** What {@link Segments#escape} makes of the punctuation in such a text. */
  private static final List<String> ESCAPES = List.of("%40", "%24", "%2F", "%5B", "%5D", "%3B", "%3D", "%20", "%2C");
  private static final String UNESCAPED = "@$/[];= ,";

  private DefaultText() {}

  public static boolean occursIn(String name) {
    if (name.indexOf('@') < 0 && !name.contains("%40") || name.length() > MAX_NAME_LENGTH) {
      return false;
    }
    String text = name;
    for (int i = 0; i < ESCAPES.size(); i++) {
      text = text.replace(ESCAPES.get(i), UNESCAPED.substring(i, i + 1));
    }
    Matcher hash = HASH.matcher(text);
    while (hash.find()) {
      String before = text.substring(Math.max(0, hash.start() - MAX_TYPE_LENGTH), hash.start());
      boolean evident = GENERATED_TYPE.matcher(before).find() || QUALIFIED_TYPE.matcher(before).find();
      if (evident && hash.group("domain") == null || endsWithClassName(before)) {
        return true;
      }
    }
    return false;
  }

  private static boolean endsWithClassName(String text) {
    Matcher type = TYPE.matcher(text);
    if (!type.find() || type.group().chars().noneMatch(Character::isUpperCase)) {
      return false;
    }
    // A prefix such as "order_" or "orders." may run into the name of the class.
    String run = type.group();
    List<ClassLoader> loaders = callersLoaders();
    for (int start = 0; start < run.length(); start++) {
      if (start == 0 || !Character.isLetterOrDigit(run.charAt(start - 1))) {
        String file = run.substring(start).replace('.', '/') + ".class";
        if (loaders.stream().anyMatch(loader -> loader.getResource(file) != null)) {
          return true;
        }
      }
    }
    return false;
  }

  private static List<ClassLoader> callersLoaders() {
    return StackWalker.getInstance(StackWalker.Option.RETAIN_CLASS_REFERENCE).walk(frames -> Stream.concat(
        Stream.of(Thread.currentThread().getContextClassLoader()),
        frames.map(frame -> frame.getDeclaringClass().getClassLoader())).filter(Objects::nonNull).distinct().toList());
  }
}
