package dev.holdfast.internal.transport;

import io.grpc.ChannelCredentials;
import io.grpc.TlsChannelCredentials;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.math.BigInteger;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManagerFactory;

/**
 * Converts PEM text to TLS credentials. gRPC's own loader reports errors only when it connects, and does not read the
 * PKCS #1 and SEC 1 keys that cert-manager writes by default.
 */
final class Pem {
  private static final Pattern CERTIFICATE = Pattern.compile("-----BEGIN CERTIFICATE-----([^-]+)-----END");
  private static final Pattern KEY = Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([^-]+)-----END");
  private static final char[] NO_PASSWORD = {};
  private static final int DER_OCTET_STRING = 0x04;
  private static final int DER_SEQUENCE = 0x30;
  private static final int DER_LONG_LENGTH = 0x80; // the other bits are the size of the length that follows
  private static final byte[] DER_ZERO = {2, 1, 0};

  private Pem() {}

  /** A null CA bundle selects the system roots, and a null certificate presents none. */
  static ChannelCredentials credentials(String ca, String cert, String key)
      throws GeneralSecurityException, IOException {
    TlsChannelCredentials.Builder tls = TlsChannelCredentials.newBuilder();
    if (ca != null) {
      KeyStore store = emptyStore();
      for (Certificate root : certificates(ca)) {
        store.setCertificateEntry("ca" + store.size(), root);
      }
      TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
      factory.init(store);
      tls.trustManager(factory.getTrustManagers());
    }
    if (cert != null) {
      Certificate[] chain = certificates(cert);
      KeyStore store = emptyStore();
      store.setKeyEntry("client", privateKey(key, chain[0].getPublicKey()), NO_PASSWORD, chain);
      KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
      factory.init(store, NO_PASSWORD);
      tls.keyManager(factory.getKeyManagers());
    }
    return tls.build();
  }

  private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
    KeyStore store = KeyStore.getInstance("JKS"); // PKCS #12 would run a slow key derivation
    store.load(null, null);
    return store;
  }

  private static Certificate[] certificates(String pem) throws GeneralSecurityException {
    List<Certificate> found = new ArrayList<>();
    for (Matcher block = CERTIFICATE.matcher(pem); block.find();) {
      byte[] der = Base64.getMimeDecoder().decode(block.group(1));
      found.add(CertificateFactory.getInstance("X.509").generateCertificate(new ByteArrayInputStream(der)));
    }
    if (found.isEmpty()) {
      throw new GeneralSecurityException("no PEM-encoded certificate");
    }
    return found.toArray(new Certificate[0]);
  }

  /** Parses a private key and checks that it belongs to the public key, which it may not during a rotation. */
  static PrivateKey privateKey(String pem, PublicKey publicKey) throws GeneralSecurityException {
    Matcher block = KEY.matcher(pem);
    if (!block.find()) {
      throw new GeneralSecurityException("no unencrypted PEM-encoded private key");
    }
    byte[] der = Base64.getMimeDecoder().decode(block.group(2));
    PrivateKey key = KeyFactory.getInstance(publicKey.getAlgorithm())
        .generatePrivate(new PKCS8EncodedKeySpec(block.group(1) == null ? der : toPkcs8(der, publicKey)));
    String algorithm = switch (key.getAlgorithm()) {
      case "RSA" -> "SHA256withRSA";
      case "EC" -> "SHA256withECDSA";
      default -> key.getAlgorithm();
    };
    Signature signature = Signature.getInstance(algorithm);
    signature.initSign(key);
    signature.update(DER_ZERO); // any message will do
    byte[] signed = signature.sign();
    signature.initVerify(publicKey);
    signature.update(DER_ZERO);
    if (!signature.verify(signed)) {
      throw new GeneralSecurityException("the private key does not match the certificate");
    }
    return key;
  }

  /** Wraps a key in a PrivateKeyInfo (RFC 5208), with the algorithm identifier that starts the encoded public key. */
  private static byte[] toPkcs8(byte[] key, PublicKey publicKey) {
    byte[] info = publicKey.getEncoded();
    int start = 2 + Math.max(0, Byte.toUnsignedInt(info[1]) - DER_LONG_LENGTH);
    byte[] algorithm = Arrays.copyOfRange(info, start, start + 2 + info[start + 1]);
    return der(DER_SEQUENCE, DER_ZERO, algorithm, der(DER_OCTET_STRING, key));
  }

  private static byte[] der(int tag, byte[]... parts) {
    ByteArrayOutputStream out = new ByteArrayOutputStream();
    int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
    int lengthBytes = Math.max(1, (BigInteger.valueOf(length).bitLength() + 7) / 8);
    out.write(tag);
    if (length >= DER_LONG_LENGTH) {
      out.write(DER_LONG_LENGTH | lengthBytes);
    }
    for (int i = lengthBytes - 1; i >= 0; i--) {
      out.write(length >> 8 * i);
    }
    Arrays.stream(parts).forEach(out::writeBytes);
    return out.toByteArray();
  }
}
