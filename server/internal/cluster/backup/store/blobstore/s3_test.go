package blobstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
)

func TestS3ResolvesAddress(t *testing.T) {
	services := " AWS_CONFIG_FILE=" + writeFile(t, "[default]\nservices = s\n[services s]\ns3 =\n  endpoint_url = http://file.test\n")
	for _, c := range []struct{ url, env, want string }{
		{"abc/p/q", "", "https://abc.s3.eu-west-1.amazonaws.com/p/q/k"},
		{"abc/a b+c=ü", "", "https://abc.s3.eu-west-1.amazonaws.com/a%20b%2Bc%3D%C3%BC/k"},
		{"a.b.c", "", "https://s3.eu-west-1.amazonaws.com/a.b.c/k"},
		{"abc?region=us-east-1", "", "https://abc.s3.us-east-1.amazonaws.com/k"},
		{"abc?region=cn-north-1&dualstack=true", "", "https://abc.s3.dualstack.cn-north-1.amazonaws.com.cn/k"},
		{"abc?region=us-gov-west-1&fips=true", "", "https://abc.s3-fips.us-gov-west-1.amazonaws.com/k"},
		{"abc?region=us-east-2", "AWS_USE_FIPS_ENDPOINT=true AWS_USE_DUALSTACK_ENDPOINT=true", "https://abc.s3-fips.dualstack.us-east-2.amazonaws.com/k"},
		{"abc?accelerate=true", "", "https://abc.s3-accelerate.amazonaws.com/k"},
		{"abc?accelerate=true&dualstack=true", "", "https://abc.s3-accelerate.dualstack.amazonaws.com/k"},
		{"abc?s3ForcePathStyle=true&disable_https=true", "", "http://s3.eu-west-1.amazonaws.com/abc/k"},
		{"abc?endpoint=https://s3.test/base/", "AWS_ENDPOINT_URL_S3=http://env.test", "https://s3.test/base/abc/k"},
		{"abc?endpoint=https://s3.test&use_path_style=false", "", "https://abc.s3.test/k"},
		{"a.b.c?endpoint=http://s3.test&use_path_style=false", "", "http://s3.test/a.b.c/k"},
		{"abc?endpoint=https://s3.test&fips=true", "AWS_USE_DUALSTACK_ENDPOINT=true", "https://s3.test/abc/k"},
		{"abc/v1../__0x41__", "", "https://abc.s3.eu-west-1.amazonaws.com/v1../__0x41__/k"},
		{"abc", "AWS_ENDPOINT_URL=http://127.0.0.1:1" + services, "http://127.0.0.1:1/abc/k"},
		{"abc", "AWS_ENDPOINT_URL=http://all.test AWS_ENDPOINT_URL_S3=http://env.test", "http://abc.env.test/k"},
		{"abc", services, "http://abc.file.test/k"},
		{"abc", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true" + services, "https://abc.s3.eu-west-1.amazonaws.com/k"},

		{"abc", "AWS_REGION=", "no AWS region is configured; add region="},
		{"abc?color=red", "", `unknown query parameter "color"`},
		{"abc?fips=maybe", "", "invalid value for fips"},
		{"abc?ssetype=rot13", "", "must be one of [AES256"},
		{"abc?endpoint=s3.test", "", "must be an http:// or https:// URL"},
		{"abc?accelerate=true&fips=true", "", "accelerate cannot be combined"},
		{"abc?role_duration=1h", "", `"role" is required`},
		{"abc?role=arn:r&anonymous=true", "", "not supported with anonymous"},
		{"abc?accelerate=maybe", "", `invalid query parameter "accelerate"`},
		{"abc--use1-az4--x-s3", "", "directory buckets"},
		{"abc?endpoint=https://storage.googleapis.com", "", "use a gs:// URL"},
	} {
		t.Run(c.url, func(t *testing.T) {
			isolate(t, staticKeys+"AWS_REGION=eu-west-1 "+c.env)
			wantAddress(t, "s3://"+c.url, c.want)
		})
	}
}

// credentialServer imitates STS, SSO, the container endpoint of ECS and EKS, and IMDSv2. An access key names its origin.
func credentialServer(w http.ResponseWriter, r *http.Request) {
	expiry := time.Now().Add(time.Hour).UTC().Format(time.RFC3339)
	writeJSON := func(key string) {
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "s", "Token": "session", "Expiration": %q}`, key, expiry)
	}
	writeXML := func(key string) {
		fmt.Fprintf(w, `<%[1]sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
			<SessionToken>session</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`, r.FormValue("Action"), key, expiry)
	}
	const roles = "/latest/meta-data/iam/security-credentials/"
	hasToken := r.Header.Get("X-Aws-Ec2-Metadata-Token") == "imds-token"
	switch {
	case r.FormValue("Action") == "AssumeRoleWithWebIdentity" && r.FormValue("WebIdentityToken") == "jwt":
		writeXML("web-identity")
	case r.FormValue("Action") == "AssumeRole" && strings.Contains(r.Header.Get("Authorization"), "Credential=static/"):
		writeXML(strings.Join([]string{"role", r.FormValue("RoleSessionName"), r.FormValue("ExternalId"), r.FormValue("DurationSeconds")}, "-"))
	case r.URL.Path == "/federation/credentials" && r.Header.Get("X-Amz-Sso_bearer_token") == "jwt":
		fmt.Fprintf(w, `{"roleCredentials": {"accessKeyId": "sso", "secretAccessKey": "s", "sessionToken": "session", "expiration": %d}}`,
			time.Now().Add(time.Hour).UnixMilli())
	case r.URL.Path == "/container" && r.Header.Get("Authorization") == "jwt":
		writeJSON("container")
	case r.URL.Path == "/latest/api/token" && r.Method == http.MethodPut:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "imds-token")
	case r.URL.Path == roles && hasToken:
		fmt.Fprint(w, "node")
	case r.URL.Path == roles+"node" && hasToken:
		writeJSON("instance")
	default:
		w.WriteHeader(http.StatusUnauthorized)
	}
}

func TestS3FindsCredentials(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(credentialServer))
	defer provider.Close()
	s3 := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ := strings.Cut(credential, "/")
		fmt.Fprint(w, strings.TrimSpace(key+" "+r.Header.Get("X-Amz-Security-Token")))
	}))
	defer s3.Close()
	const role = "arn:aws:iam::111122223333:role/holdfast"
	token := writeFile(t, "jwt")
	profiles := "AWS_SHARED_CREDENTIALS_FILE=" + writeFile(t, "[default]\naws_access_key_id = default\naws_secret_access_key = s\n"+
		"[other]\naws_access_key_id = other\naws_secret_access_key = s\n")
	t.Setenv("HOME", t.TempDir())
	ssoToken, err := ssocreds.StandardCachedTokenFilepath("company")
	check(t, err)
	check(t, os.MkdirAll(filepath.Dir(ssoToken), 0o700))
	check(t, os.WriteFile(ssoToken, []byte(`{"accessToken": "jwt", "expiresAt": "2999-01-01T00:00:00Z"}`), 0o600))
	sso := "AWS_ENDPOINT_URL_SSO=" + provider.URL + " AWS_CONFIG_FILE=" + writeFile(t, "[default]\nsso_session = company\n"+
		"sso_account_id = 111122223333\nsso_role_name = holdfast\n[sso-session company]\nsso_region = eu-west-1\nsso_start_url = "+provider.URL+"\n")
	process := "AWS_CONFIG_FILE=" + writeFile(t, "[default]\ncredential_process = cat "+
		writeFile(t, `{"Version": 1, "AccessKeyId": "process", "SecretAccessKey": "s"}`)+"\n")
	for _, c := range []struct{ name, query, env, want string }{
		{"environment", "", staticKeys + "AWS_SESSION_TOKEN=session", "static session"},
		{"default profile", "", profiles, "default"},
		{"profile variable", "", profiles + " AWS_PROFILE=other", "other"},
		{"profile parameter", "&profile=other", profiles, "other"},
		{"SSO", "", sso, "sso session"},
		{"process", "", process, "process"},
		{"ECS", "", "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + provider.URL + "/container AWS_CONTAINER_AUTHORIZATION_TOKEN=jwt", "container session"},
		{"IRSA", "", "AWS_ROLE_ARN=" + role + " AWS_WEB_IDENTITY_TOKEN_FILE=" + token, "web-identity session"},
		{"Pod Identity", "", "AWS_CONTAINER_CREDENTIALS_FULL_URI=" + provider.URL + "/container AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=" + token, "container session"},
		{"IMDSv2", "", "AWS_EC2_METADATA_DISABLED=false AWS_EC2_METADATA_SERVICE_ENDPOINT=" + provider.URL, "instance session"},
		{"role", "&role=" + role + "&role_session_name=name&role_external_id=id&role_duration=1h", staticKeys, "role-name-id-3600 session"},
		{"role with web identity", "&role=" + role + "&web_identity_token_file=" + token, "", "web-identity session"},
		{"anonymous", "&anonymous=true", staticKeys, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			isolate(t, c.env+" AWS_ENDPOINT_URL_STS="+provider.URL)
			if got, err := read(t, openLocal(t, "s3://abc?region=eu-west-1&endpoint="+s3.URL+c.query)); err != nil || got != c.want {
				t.Errorf("got %q, %v, want %q", got, err, c.want)
			}
		})
	}
	t.Run("a role keeps the other parameters", func(t *testing.T) {
		isolate(t, staticKeys+"AWS_ENDPOINT_URL_STS="+provider.URL+" AWS_CONFIG_FILE="+writeFile(t,
			"[profile private]\nendpoint_url = https://s3.test\naws_access_key_id = static\naws_secret_access_key = s\n"))
		wantAddress(t, "s3://abc?region=eu-west-1&profile=private&role="+role, "https://abc.s3.test/k")
	})
	t.Run("a missing role is not a missing object", func(t *testing.T) {
		noRole := httptest.NewServer(http.NotFoundHandler())
		defer noRole.Close()
		isolate(t, "AWS_EC2_METADATA_DISABLED=false AWS_EC2_METADATA_SERVICE_ENDPOINT="+noRole.URL)
		wantError(t, openLocal(t, "s3://abc?region=eu-west-1&endpoint="+s3.URL).Delete(t.Context(), "k"), "credentials")
	})
}

func TestS3ListRejectsIncompleteResponses(t *testing.T) {
	isolate(t, staticKeys)
	for body, want := range map[string]string{
		"<ListBucketResult><Contents><Key>a</Key></Contents>":                  "unexpected EOF",
		"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>": "no continuation token",
	} {
		_, err := list(t, openFake(t, s3URL, replying(http.StatusOK, body)), "")
		wantError(t, err, want)
	}
}

func TestS3ListsTheLiteralPrefix(t *testing.T) {
	isolate(t, staticKeys)
	s := openFake(t, "s3://abc/v1../__0x41__?region=eu-west-1", func(req *http.Request) (*http.Response, error) {
		const prefix = "v1../__0x41__/"
		if q := req.URL.Query(); q.Get("prefix") != prefix || q.Get("start-after") != prefix+"a" {
			t.Errorf("got the query %s, want the prefix %s", req.URL.RawQuery, prefix)
		}
		// The object has no date.
		return reply(req, http.StatusOK, "<ListBucketResult><Contents><Key>"+prefix+"b</Key></Contents></ListBucketResult>"), nil
	})
	if got, err := list(t, s, "a"); err != nil || got != "b" {
		t.Errorf("got %q, %v, want b", got, err)
	}
}

func TestS3CorrectsClockSkew(t *testing.T) {
	isolate(t, staticKeys)
	synctest.Test(t, func(t *testing.T) {
		s := openFake(t, s3URL, func(req *http.Request) (*http.Response, error) {
			now, resp := time.Now().Add(time.Hour).UTC(), reply(req, http.StatusOK, "")
			if signed, _ := time.Parse("20060102T150405Z", req.Header.Get("X-Amz-Date")); now.Sub(signed).Abs() > 15*time.Minute {
				resp = reply(req, http.StatusForbidden, s3Error("RequestTimeTooSkewed"))
			}
			resp.Header.Set("Date", now.Format(http.TimeFormat))
			return resp, nil
		})
		check(t, s.Put(t.Context(), "k", zeros(1)))
	})
}
