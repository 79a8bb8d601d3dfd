//! Tests of the certificates that operators supply: unusual, wrong and short-lived ones.

use rcgen::ExtendedKeyUsagePurpose::{self, ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

use super::certificates::Authority;
use super::rejections::{Exchange, shop};
use super::*;
use crate::runtime::tokio::tcp::tls::Tls;
use crate::status::Status;
use crate::system::System;

const HOUR: Duration = Duration::from_secs(60 * 60);

/// A certificate and its key.
type Issued = [String; 2];

fn named(name: &str) -> CertificateParams {
    CertificateParams::new([name.to_owned()]).unwrap()
}

fn for_purpose(purpose: ExtendedKeyUsagePurpose) -> CertificateParams {
    let mut parameters = named("n1.shop");
    parameters.extended_key_usages = vec![purpose];
    parameters
}

fn issue(issuer: &Issuer<'_, KeyPair>, parameters: &CertificateParams) -> Issued {
    let key = KeyPair::generate().unwrap();
    let certificate = parameters.signed_by(&key, issuer).unwrap();
    [certificate.pem(), key.serialize_pem()]
}

/// Returns the certificate of an intermediate CA that expires at `end`, and its issuer.
fn intermediate(root: &Authority, end: Duration) -> (String, Issuer<'static, KeyPair>) {
    let mut parameters = CertificateParams::default();
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let name = &mut parameters.distinguished_name;
    name.push(DnType::CommonName, "mid");
    parameters.not_after = date_time_ymd(1970, 1, 1) + end;
    let [certificate, key] = issue(&root.issuer, &parameters);
    let key = KeyPair::from_pem(&key).unwrap();
    (certificate, Issuer::new(parameters, key))
}

/// Loads the files as node 1 of `cluster`.
fn load(root: &Authority, issued: &Issued, cluster: &str) -> Result<Tls, String> {
    let directory = tempfile::tempdir().unwrap();
    let files = root.install(directory.path(), ONE, issued);
    Tls::load(files, ONE, cluster.into()).map_err(|error| error.problem)
}

fn pem(label: &str, content: &str) -> String {
    format!("-----BEGIN {label}-----\n{content}\n-----END {label}-----\n")
}

#[test]
fn unusable_files_are_rejected_with_cause_and_remedy() {
    let root = Authority::new("ours");
    let signed = |parameters| issue(&root.issuer, &parameters);
    let [certificate, key] = signed(named("n1.shop"));
    let with_key = |key: String| [certificate.clone(), key];
    let (middle, _) = intermediate(&root, 1_000_000 * HOUR);
    let traditional = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA";
    let cases = [
        (signed(for_purpose(ClientAuth)), "lacks `serverAuth`: issue"),
        (signed(for_purpose(ServerAuth)), "lacks `clientAuth`: issue"),
        (signed(named("*.cafe")), "for `*.cafe`, not for `n1.shop`"),
        (signed(named("*.n1.shop")), "not for `n1.shop`: issue"),
        (signed(named("*.shop.cafe")), "not for `n1.shop`: issue"),
        (signed(named("127.0.0.1")), "has no DNS name"),
        ([middle + &certificate, key.clone()], "certificate first"),
        ([certificate[..100].to_owned(), key.clone()], "is truncated"),
        ([pem("CERTIFICATE", "AAAA"), key], "is malformed: issue"),
        (with_key(pem("ENCRYPTED PRIVATE KEY", "AAAA")), "passphrase"),
        (with_key(pem("RSA PRIVATE KEY", traditional)), "passphrase"),
        (with_key(pem("PRIVATE KEY", "AAAA")), "unsupported type"),
        (with_key(certificate.clone()), "contains no private key"),
    ];
    for (issued, expected) in cases {
        let problem = load(&root, &issued, "shop").err().expect(expected);
        assert!(problem.contains(expected), "{expected}: {problem}");
    }
    let problem = load(&root, &signed(named("n1.2024")), "2024").err();
    assert!(problem.unwrap().contains("last part is not a number"));
}

#[test]
fn byte_order_marks_are_ignored() {
    let root = Authority::new("ours");
    let issued = issue(&root.issuer, &named("n1.shop")).map(|pem| format!("\u{feff}{pem}"));
    assert_eq!(load(&root, &issued, "shop").err(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_connect_with_a_wildcard_certificate() {
    let directory = tempfile::tempdir().unwrap();
    let root = Authority::new("ours");
    let issued = issue(&root.issuer, &named("*.shop"));
    let files = |node| root.install(directory.path(), node, &issued);
    let network = async |node| shop().await.tls(files(node));
    let mut cluster = Exchange::start([network(ONE).await, network(TWO).await]);
    cluster.step().await;
    cluster.check().await;
}

#[test]
fn renewed_certificate_for_one_role_is_rejected_and_the_old_one_stays_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let root = Authority::new("ours");
    let tls = Tls::load(root.files(directory.path(), ONE), ONE, "shop".into()).unwrap();
    for purpose in [ClientAuth, ServerAuth] {
        let issued = issue(&root.issuer, &for_purpose(purpose));
        root.install(directory.path(), ONE, &issued);
        let error = tls.reload().unwrap_err();
        assert!(error.problem.contains("extended key usage"), "{error}");
        assert_eq!(tls.generation(), 0);
    }
}

#[test]
fn short_lived_certificates_and_expiring_intermediates_are_warned_of() {
    logged(async |log| {
        let root = Authority::new("ours");
        let now = build(TWO, shop().await).unix_time();
        let warnings = |issued: &Issued, remaining: &str| {
            load(&root, issued, "shop").unwrap().warn_of_expiry();
            log.count(&["link.certificate_expires", remaining])
        };
        let aged = |hours: u32| {
            let mut parameters = named("n1.shop");
            parameters.not_before = date_time_ymd(1970, 1, 1) + (now - hours * HOUR);
            parameters.not_after = parameters.not_before + 24 * HOUR + HOUR / 2;
            issue(&root.issuer, &parameters)
        };
        assert_eq!(warnings(&aged(12), ""), 0);
        assert_eq!(warnings(&aged(20), "expires in 4 hours"), 1);

        let (middle, issuer) = intermediate(&root, now + 84 * HOUR);
        let [certificate, key] = issue(&issuer, &named("n1.shop"));
        let chain = [certificate + &middle, key];
        assert_eq!(warnings(&chain, "expires in 3 days"), 1);
    });
}

/// Waits until a node has this many incidents and warnings of its readiness probe.
async fn status_with(system: &System, incidents: usize, warnings: usize) -> Status {
    let has_counts = async {
        loop {
            let status = system.status().await;
            if status.incidents.len() == incidents && status.ready.reasons.len() == warnings {
                return status;
            }
            system.sleep(Duration::from_millis(20)).await;
        }
    };
    let limit = Duration::from_secs(20);
    let status = timeout(system.node().runtime(), limit, has_counts).await;
    status.expect("the status changes")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiring_and_unusable_certificates_appear_in_the_status_until_they_are_renewed() {
    let directory = tempfile::tempdir().unwrap();
    let root = Authority::new("ours");
    let now = build(TWO, shop().await).unix_time();
    let end = Duration::from_secs(now.as_secs()) + 48 * HOUR;
    let issued = root.issue_until("n1.shop", end);
    let files = root.install(directory.path(), ONE, &issued);
    let builder = System::builder().peers([(1, "127.0.0.1:0")]);
    let builder = builder.configure(|config| config.cluster = "shop".into());
    let system = builder.tls(files.clone()).start().await.unwrap();
    let status = status_with(&system, 1, 1).await;
    assert_eq!(status.certificate.unwrap().expires_at, end);
    assert!(status.incidents[0].what.contains("expires soon"));
    assert!(status.ready.ok);

    let [foreign, _] = Authority::new("theirs").issue("n1.shop", 4000);
    let replacement = directory.path().join("replacement");
    std::fs::write(&replacement, foreign).unwrap();
    std::fs::rename(replacement, &files.certificate).unwrap();
    let status = status_with(&system, 2, 2).await;
    let error = status.certificate.unwrap().reload_error.unwrap();
    assert!(error.contains("unknown certificate authority"), "{error}");
    assert!(status.incidents[1].what.contains(&*error));

    // The same key is used again, so that only one file changes.
    let key = KeyPair::from_pem(&issued[1]).unwrap();
    let renewed = named("n1.shop").signed_by(&key, &root.issuer).unwrap();
    root.install(directory.path(), ONE, &[renewed.pem(), issued[1].clone()]);
    let status = status_with(&system, 2, 0).await;
    assert!(status.certificate.unwrap().expires_at > end);
    system.stop().await.unwrap();
}
