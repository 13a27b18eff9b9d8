package blobstore

import (
	"net/http"
	"strings"
	"testing"
)

func TestAzureResolvesAddress(t *testing.T) {
	const key, sas = "AZURE_STORAGE_KEY=a2V5 ", "AZURE_STORAGE_SAS_TOKEN=?sig=s "
	for _, c := range []struct{ query, env, want string }{
		{"storage_account=one", key + sas + "AZURE_STORAGE_ACCOUNT=two", "https://one.blob.core.windows.net/abc/p%2Fk"},
		{"", sas + "AZURE_STORAGE_ACCOUNT=two", "https://two.blob.core.windows.net/abc/p%2Fk?sig=s"},
		{"storage_account=one&domain=blob.core.chinacloudapi.cn", key, "https://one.blob.core.chinacloudapi.cn/abc/p%2Fk"},
		{"storage_account=one&localemu=true&protocol=http&domain=127.0.0.1:10000", key, "http://127.0.0.1:10000/one/abc/p%2Fk"},
		{"storage_account=one", key + "AZURE_STORAGE_CONNECTION_STRING=BlobEndpoint=http://other.test;SharedAccessSignature=sig=s", "https://one.blob.core.windows.net/abc/p%2Fk"},

		{"", key, "no storage account"},
		{"storage_account=one", "AZURE_STORAGE_KEY=!", "AZURE_STORAGE_KEY"},
		{"storage_account=one&protocol=http", sas, "only allowed when"},
		{"storage_account=one&localemu=true&protocol=http&domain=192.0.2.1", sas, "non-loopback"},
		{"storage_account=one&domain=other.test", sas, "not allowed"},
		{"storage_account=one&sig=s", sas, `unknown query parameter "sig"`},
	} {
		t.Run(c.query, func(t *testing.T) {
			isolate(t, c.env)
			wantAddress(t, "azblob://abc/p?"+c.query, c.want)
		})
	}
}

func TestAzureUsesEntraWithoutKeyOrSignature(t *testing.T) {
	isolate(t, "")
	_, err := read(t, openFake(t, azureURL, replying(http.StatusOK, "")))
	wantError(t, err, "EnvironmentCredential")
}

func TestAzureErrorsOmitTheResponse(t *testing.T) {
	isolate(t, staticKeys)
	_, err := read(t, openFake(t, azureURL, replying(http.StatusForbidden, "<Error><Code>AuthenticationFailed</Code><Detail>hunter2</Detail></Error>")))
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "AuthenticationFailed (HTTP 403)") {
		t.Errorf("got %v, want only the code and the status", err)
	}
}
