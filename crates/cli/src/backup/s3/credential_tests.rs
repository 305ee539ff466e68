//! Each origin of credentials, against mocks on the loopback interface.

use super::mock::{Fault, Mock};
use super::*;

/// A client of this bucket, with these further variables.
fn client(bucket: &Mock, settings: &[(&str, &str)]) -> Result<Store, Failure> {
    let all = [settings, &[("AWS_ENDPOINT_URL", &bucket.endpoint)]].concat();
    Store::new("bucket", |name| all.iter().find(|(known, _)| *known == name).map(|(_, v)| (*v).to_owned()))
}

/// Has a bucket reject all requests with another key, or without the session token of that key.
fn accept_only(bucket: &Mock, key: &'static str) {
    bucket.inject(move |request| {
        let is_valid = request.query["X-Amz-Credential"].starts_with(&format!("{key}/"))
            && request.query.get("X-Amz-Security-Token") == Some(&format!("token of {key}"));
        (!is_valid).then(|| Fault::Error(400, String::new(), "ExpiredToken"))
    });
}

/// A service that issues the keys `key-1`, `key-2` and so on, each for this many seconds.
fn issuer(lifetime_s: i64, format: fn([(&str, String); 4]) -> String, token_field: &'static str) -> Mock {
    let mock = Mock::start();
    let mut count = 0;
    mock.inject(move |_| {
        count += 1;
        let expiry = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(lifetime_s);
        Some(Fault::Body(format([
            ("AccessKeyId", format!("key-{count}")),
            ("SecretAccessKey", "secret".to_owned()),
            (token_field, format!("token of key-{count}")),
            ("Expiration", expiry.to_string()),
        ])))
    });
    mock
}

fn sts(lifetime_s: i64) -> Mock {
    issuer(
        lifetime_s,
        |fields| fields.map(|(name, value)| format!("<{name}>{value}</{name}>")).concat(),
        "SessionToken",
    )
}

fn secret_file(text: &str) -> (tempfile::NamedTempFile, String) {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let path = file.path().display().to_string();
    (file, path)
}

fn with_role(bucket: &Mock, sts: &Mock, token_file: &str) -> Store {
    let endpoint = format!("{}/bucket/sts", sts.endpoint);
    let role = ("AWS_ROLE_ARN", "arn:aws:iam::1:role/a");
    client(bucket, &[("AWS_ENDPOINT_URL_STS", &endpoint), ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file), role])
        .unwrap()
}

#[test]
fn a_key_without_its_secret_does_not_select_the_next_origin() {
    let (_file, path) = secret_file("");
    let settings = [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SHARED_CREDENTIALS_FILE", &path)];
    let why = client(&Mock::start(), &settings).err().and_then(|failure| failure.message);
    assert!(why.is_some_and(|why| why.contains("without AWS_SECRET_ACCESS_KEY")));
}

#[test]
fn a_credentials_file_is_read_again_for_each_request() {
    let profile = |key| {
        format!(
            "[default]\naws_access_key_id=other\n\n[ shop ]\r\n; renewed\naws_access_key_id = {key}\naws_secret_access_key = s=\naws_session_token = token of {key}\n[last]\n"
        )
    };
    let (_file, path) = secret_file(&profile("first"));
    let bucket = Mock::start();
    let store = client(&bucket, &[("AWS_SHARED_CREDENTIALS_FILE", &path), ("AWS_PROFILE", "shop")]).unwrap();
    // The file is empty for a moment while it is rewritten.
    for (text, key) in [(profile("first"), "first"), (profile("second"), "second"), (String::new(), "second")]
    {
        std::fs::write(&path, text).unwrap();
        accept_only(&bucket, key);
        assert_eq!(store.get("k").unwrap(), None);
    }
    assert_eq!(bucket.state().requests.len(), 3);
    accept_only(&bucket, "third");
    assert!(store.get("k").unwrap_err().message.unwrap().contains("below [shop]"));
}

#[test]
fn a_role_is_assumed_once_and_again_with_the_current_token_after_a_rejection() {
    let bucket = Mock::start();
    let sts = sts(3_600);
    let (_file, path) = secret_file("first+token\n");
    let store = with_role(&bucket, &sts, &path);
    accept_only(&bucket, "key-1");
    for _ in 0..3 {
        assert_eq!(store.get("k").unwrap(), None);
    }
    std::fs::write(&path, "second").unwrap();
    accept_only(&bucket, "key-2");
    assert_eq!(store.put("k", b"v").unwrap(), Upload::Confirmed);
    let field = |body: &[u8], name| {
        url::form_urlencoded::parse(body).find(|(key, _)| key == name).unwrap().1.into_owned()
    };
    let requests = &sts.state().requests;
    assert_eq!(
        requests.iter().map(|it| field(&it.body, "WebIdentityToken")).collect::<Vec<_>>(),
        ["first+token", "second"]
    );
    assert_eq!(
        ["Action", "RoleArn"].map(|name| field(&requests[0].body, name)),
        ["AssumeRoleWithWebIdentity", "arn:aws:iam::1:role/a"]
    );
}

#[test]
fn expired_credentials_are_renewed_before_the_store_rejects_them() {
    let bucket = Mock::start();
    let (_file, path) = secret_file("token");
    let store = with_role(&bucket, &sts(0), &path);
    for key in ["key-1", "key-2"] {
        accept_only(&bucket, key);
        assert_eq!(store.get("k").unwrap(), None);
    }
    assert_eq!(bucket.state().requests.len(), 2);
}

#[test]
fn an_outage_of_the_issuer_is_told_from_its_rejection() {
    let bucket = Mock::start();
    let (_file, path) = secret_file("the token");
    for (status, code, passes) in [(503, "ServiceUnavailable", true), (400, "InvalidIdentityToken", false)] {
        let sts = Mock::start();
        sts.inject(move |_| Some(Fault::Error(status, String::new(), code)));
        let failure = with_role(&bucket, &sts, &path).get("k").unwrap_err();
        assert_eq!(is_outage(&failure), passes);
        assert!(failure.message.is_some_and(|why| why.contains(code) && !why.contains("the token")));
    }
}

#[test]
fn a_token_that_sts_could_not_verify_at_first_is_sent_again() {
    let bucket = Mock::start();
    let (_file, path) = secret_file("the token");
    let issued = "<AccessKeyId>key</AccessKeyId><SecretAccessKey>secret</SecretAccessKey>";
    for (code, is_retried) in
        [("InvalidIdentityToken", true), ("IDPCommunicationError", true), ("AccessDenied", false)]
    {
        let sts = Mock::start();
        let mut first = Some(Fault::Error(400, String::new(), code));
        sts.inject(move |_| first.take().or_else(|| Some(Fault::Body(issued.to_owned()))));
        assert_eq!(with_role(&bucket, &sts, &path).get("k").is_ok(), is_retried, "{code}");
    }
}

#[test]
fn a_container_endpoint_gets_the_current_token_and_no_proxy() {
    let bucket = Mock::start();
    let proxy = Mock::start();
    let agent = issuer(3_600, |fields| serde_json::Value::from_iter(fields).to_string(), "Token");
    let (_file, path) = secret_file("first\n");
    let url = format!("{}/bucket/credentials", agent.endpoint).replace("127.0.0.1", "localhost");
    let settings = [
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url[..]),
        ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &path),
        ("HTTP_PROXY", &proxy.endpoint),
        ("NO_PROXY", "127.0.0.1"),
    ];
    let store = client(&bucket, &settings).unwrap();
    for key in ["key-1", "key-2"] {
        accept_only(&bucket, key);
        assert_eq!(store.get("k").unwrap(), None);
        std::fs::write(&path, "second").unwrap();
    }
    let tokens: Vec<String> =
        agent.state().requests.iter().map(|it| it.headers["authorization"].clone()).collect();
    assert_eq!(tokens, ["first", "second"]);
}

#[test]
fn only_a_local_container_endpoint_may_be_plain_text() {
    let is_allowed = |url: &str| roles::keeps_secrets(&url.parse().unwrap());
    assert!(["http://127.0.0.1:1/", "http://[::1]/", "https://agent.test/"].into_iter().all(is_allowed));
    assert!(!["http://agent.test/", "http://localhost.test/"].into_iter().any(is_allowed));
}
