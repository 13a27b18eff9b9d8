package dev.holdfast.driver;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.security.GeneralSecurityException;
import java.security.Key;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Converts the runner's PEM certificates and keys to JSSE trust and key managers. */
final class Pem {
  private static final char[] NO_PASSWORD = {};

  private Pem() {}

  static TrustManager[] trust(String ca) throws GeneralSecurityException, IOException {
    KeyStore store = emptyStore();
    store.setCertificateEntry("authority", certificate(ca));
    TrustManagerFactory factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  static KeyManager[] keys(String identity) throws GeneralSecurityException, IOException {
    Key key =
        KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(decodeBlock(identity, "PRIVATE KEY")));
    KeyStore store = emptyStore();
    store.setKeyEntry("client", key, NO_PASSWORD, new Certificate[] {certificate(identity)});
    KeyManagerFactory factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, NO_PASSWORD);
    return factory.getKeyManagers();
  }

  private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
    KeyStore store = KeyStore.getInstance("JKS");
    store.load(null, null);
    return store;
  }

  private static Certificate certificate(String pem) throws GeneralSecurityException {
    return CertificateFactory.getInstance("X.509")
        .generateCertificate(new ByteArrayInputStream(decodeBlock(pem, "CERTIFICATE")));
  }

  private static byte[] decodeBlock(String pem, String type) {
    return Base64.getMimeDecoder().decode(pem.split("-----(BEGIN|END) " + type + "-----")[1]);
  }
}
