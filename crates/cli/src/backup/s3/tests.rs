//! The S3 client against a mock server that fails in the ways that real stores do.

use super::mock::{Fault, Mock, Request};
use super::*;
use std::time::Duration;

fn store(bucket: &str, settings: &[(&str, &str)]) -> Result<Store, Failure> {
    let login = [("AWS_ACCESS_KEY_ID", "key"), ("AWS_SECRET_ACCESS_KEY", "secret")];
    let all = [&login[..], settings].concat();
    Store::new(bucket, |name| all.iter().find(|(known, _)| *known == name).map(|(_, v)| (*v).to_owned()))
}

/// A server that returns this error `times` times, and works afterwards.
fn failing(mut times: usize, status: u16, headers: &str, code: &'static str) -> Mock {
    let mock = Mock::start();
    let headers = headers.to_owned();
    mock.inject(move |_| {
        times = times.checked_sub(1)?;
        Some(Fault::Error(status, headers.clone(), code))
    });
    mock
}

fn upload(mock: &Mock, content: &[u8]) -> Result<Upload, Failure> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), content).unwrap();
    mock.store(4).upload("k", file.path())
}

fn completes(request: &Request) -> bool {
    request.method == "POST" && request.query.contains_key("uploadId")
}

#[test]
fn the_environment_selects_the_endpoint() {
    let base = |bucket: &str, settings: &[_]| store(bucket, settings).unwrap().bucket.base_url().to_string();
    let own = ("AWS_ENDPOINT_URL", "http://127.0.0.1:9000");
    assert_eq!(base("shop", &[own]), "http://127.0.0.1:9000/shop/");
    let other = ("AWS_ENDPOINT_URL_S3", "http://127.0.0.1:9001");
    assert_eq!(base("shop", &[own, other]), "http://127.0.0.1:9001/shop/");
    assert!(store("shop", &[("AWS_ENDPOINT_URL", "ftp://127.0.0.1")]).is_err());
}

#[test]
fn missing_credentials_fail_before_any_request() {
    let rejected = Store::new("shop", |_| None).err().and_then(|failure| failure.message);
    assert!(rejected.is_some_and(|text| text.contains("AWS_ACCESS_KEY_ID")));
}

#[test]
fn the_xml_namespace_of_a_response_is_ignored() {
    for space in ["", " xmlns=\"http://doc.s3.amazonaws.com/2006-03-01/\""] {
        let text = format!(
            "<?xml version=\"1.0\"?><ListBucketResult{space}><Contents><Key>a</Key><Size>3</Size></Contents>\
             </ListBucketResult>"
        );
        let page = ListObjectsV2::parse_response(&with_namespace("ListBucketResult", &text)).unwrap();
        assert_eq!(page.contents[0].size, Some(3));
    }
}

#[test]
fn transient_errors_are_retried_with_growing_pauses() {
    for (status, code) in
        [(400, "RequestTimeout"), (503, "SlowDown"), (502, ""), (429, ""), (200, "InternalError")]
    {
        // Some stores name their region in every error.
        let mock = failing(8, status, "x-amz-bucket-region: elsewhere\r\n", code);
        assert_eq!(mock.store(4).put("k", b"v").unwrap(), Upload::Confirmed, "{status} {code}");
        let pauses = &mock.state().pauses;
        assert!(pauses.len() == 8 && pauses[0] < Duration::from_secs(1), "{pauses:?}");
        assert!(pauses.iter().sum::<Duration>() > Duration::from_secs(20), "{pauses:?}");
    }
}

#[test]
fn throttling_honours_retry_after_and_gives_up_after_two_minutes() {
    let mock = failing(usize::MAX, 503, "Retry-After: 30\r\n", "SlowDown");
    let failure = mock.store(4).put("k", b"v").unwrap_err();
    assert_eq!(failure.exit, Exit::Unreachable);
    assert!(failure.message.unwrap().contains("503 SlowDown"));
    assert_eq!(mock.state().pauses, [Duration::from_secs(30); 4]);
}

#[test]
fn permanent_errors_are_reported_at_once() {
    for (status, headers, code, expected) in [
        (403, "", "AccessDenied", "403 AccessDenied: mock"),
        (404, "", "NoSuchBucket", "NoSuchBucket"),
        (501, "", "NotImplemented", "NotImplemented"),
        (301, "x-amz-bucket-region: eu-west-1\r\n", "PermanentRedirect", "set AWS_REGION=eu-west-1"),
        (
            400,
            "x-amz-bucket-region: eu-west-1\r\n",
            "AuthorizationQueryParametersError",
            "set AWS_REGION=eu-west-1",
        ),
        (301, "", "PermanentRedirect", "301"),
    ] {
        let mock = failing(1, status, headers, code);
        let failure = mock.store(4).list_level("").unwrap_err();
        assert!(
            failure.exit == Exit::Rejected && failure.message.as_ref().unwrap().contains(expected),
            "{failure:?}"
        );
    }
}

#[test]
fn an_upload_follows_a_temporary_redirect_and_no_redirect_loop() {
    let target = Mock::start();
    let mock = failing(1, 307, &format!("Location: {}/bucket/k\r\n", target.endpoint), "TemporaryRedirect");
    assert_eq!(mock.store(4).put("k", b"v").unwrap(), Upload::Confirmed);
    assert_eq!(target.state().objects["k"], b"v");
    assert!(target.state().requests[0].query.contains_key("X-Amz-Signature"));
    let mock = failing(usize::MAX, 307, "Location: /bucket/k\r\n", "TemporaryRedirect");
    assert!(mock.store(4).get("k").unwrap_err().message.unwrap().contains("redirects"));
}

#[test]
fn a_body_damaged_in_transit_is_resent() {
    for content in [&b"one"[..], b"several parts"] {
        let mock = Mock::start();
        let mut is_first = true;
        mock.inject(move |request| {
            if request.method == "PUT" && std::mem::take(&mut is_first) {
                request.body[0] ^= 1;
            }
            None
        });
        assert_eq!(upload(&mock, content).unwrap(), Upload::Confirmed);
        assert_eq!(mock.state().objects["k"], content);
    }
}

#[test]
fn a_lost_completion_response_is_not_a_failure() {
    let mock = Mock::start();
    let mut is_first = true;
    mock.inject(move |request| {
        (completes(request) && std::mem::take(&mut is_first)).then_some(Fault::LostResponse)
    });
    assert_eq!(upload(&mock, b"several parts").unwrap(), Upload::Unconfirmed);
    assert_eq!(mock.state().objects["k"], b"several parts");
}

#[test]
fn a_failed_multipart_upload_is_aborted() {
    let mock = Mock::start();
    mock.inject(|request| completes(request).then(|| Fault::Error(403, String::new(), "AccessDenied")));
    assert!(upload(&mock, b"several parts").is_err());
    assert!(mock.state().uploads.is_empty());
}

#[test]
fn a_proxy_for_https_is_not_used_for_an_http_endpoint() {
    let mock = Mock::start();
    let proxy = Mock::start();
    let store = store("bucket", &[("AWS_ENDPOINT_URL", &mock.endpoint), ("HTTPS_PROXY", &proxy.endpoint)]);
    assert_eq!(store.unwrap().get("k").unwrap(), None);
    assert_eq!(mock.state().requests.len(), 1);
}
