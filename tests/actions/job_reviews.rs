//! Tests that the plan of a transfer shows what will be written and what can be undone, and shows
//! each user only what the policy allows.

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use harness::exact_tree::{ALL, ExactZnode, OWNER, TreeClient, anyone, digest_entry, exact_tree};
use harness::operation::{import, transfer};
use harness::zookeeper::{self, EPHEMERAL, Options, options, put, walk};
use harness::{ApiClient, Fixture, TIMEOUT};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::action::job::{ChangeContent, PlannedChanges};
use zooscope_protocol::tree::compare::Comparison;
use zooscope_protocol::{Bytes, RefusalCode};

use crate::moves::{put_all, start, values};

const RULES: &str = "[[policy]]\npath = '/**'\nallow = { operator = ['create', 'set_data', 'set_acl', 'delete', 'restore'] }\n\
                     [[policy]]\npath = '/two/**'\nrequire = { approvals = 1 }\n\
                     [[policy]]\npath = '/two/t/private/**'\ndeny = { operator = ['view'], viewer = ['view'] }\n\
                     [[mask]]\npath = '/*/t/pin*'\nunless = 'admin'\n";

/// Returns the data that the job will write to `path`, as this user may see it, and whether that
/// change is outdated.
async fn reviewed(user: &ApiClient, id: &str, path: &str) -> (Option<String>, bool) {
    let url = format!("/clusters/test/plans/{id}");
    let changes: PlannedChanges = user.get_json(&format!("{url}/changes")).await;
    let change = changes
        .items
        .iter()
        .find(|change| change.path.as_str() == path);
    let index = change
        .unwrap_or_else(|| panic!("{path}: {changes:?}"))
        .index;

    let content: ChangeContent = user.get_json(&format!("{url}/change?index={index}")).await;
    let data = content.after.and_then(|after| after.data?.bytes);
    (
        data.map(|Bytes(data)| String::from_utf8(data).unwrap()),
        content.is_outdated,
    )
}

async fn request_approval(user: &ApiClient, request: &Value) -> String {
    let review = user.review(request).await;
    let approval = user
        .request_approval(&review.digest, &review.confirmation())
        .await;
    approval.operation.id
}

#[tokio::test]
async fn approver_sees_the_data_that_the_job_holds() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let [vic, ann, eve] = fixture.console.sign_in_each(["vic", "ann", "eve"]).await;
    let client = fixture.client().await;
    put_all(&client, "/team/draft", &["/limit=1000000", "/name=shop"]).await;
    put_all(&client, "/two/app", &["/limit=10"]).await;

    let review = ann
        .review(&transfer(
            "copy",
            "/team/draft",
            "/two/app",
            json!({"different": "replace"}),
        ))
        .await;
    let body = review.confirmation();
    let request = ann.request_approval(&review.digest, &body).await.operation;
    let held = Some("1000000".to_owned());
    assert_eq!(
        reviewed(&eve, &request.id, "/two/app/limit").await,
        (held.clone(), false)
    );

    // After the source has changed, the approver still sees the planned value, marked as outdated.
    // The job later skips this znode.
    put_all(&client, "/team/draft", &["/limit=11"]).await;
    assert_eq!(
        reviewed(&eve, &request.id, "/two/app/limit").await,
        (held, true)
    );
    for route in ["changes", "change?index=0"] {
        let reply = vic
            .get(&format!("/clusters/test/plans/{}/{route}", request.id))
            .await;
        assert_eq!(reply.status, 404);
    }

    eve.decide(&request, "approve").await.unwrap();
    let execution = ann.try_run(&review, &body).await.unwrap();
    assert!(execution.failure.is_some());
    assert_eq!(
        values(&client, "/two/app").await,
        ["/limit=10", "/name=shop"]
    );

    // The data of an import comes from a file that another user has uploaded. The data of an undo
    // comes from the audit log.
    let upload = ann.upload(ann.export("test", "/team/draft").await).await;
    let review = ann
        .review(&import(
            &upload,
            "/two/app",
            json!({"different": "replace"}),
        ))
        .await;
    let body = review.confirmation();
    let request = ann.request_approval(&review.digest, &body).await.operation;
    assert_eq!(
        reviewed(&eve, &request.id, "/two/app/limit")
            .await
            .0
            .unwrap(),
        "11"
    );

    eve.decide(&request, "approve").await.unwrap();
    let undo = request_approval(&ann, &ann.run_with(&review, &body).await).await;
    assert_eq!(
        reviewed(&eve, &undo, "/two/app/limit").await.0.unwrap(),
        "10"
    );
}

#[tokio::test]
async fn plan_of_an_undo_follows_the_masks_of_the_audit_log() {
    let fixture = Fixture::start_with_rules("[[audit.mask]]\npath = '/*/secret'\n").await;
    let [bob] = fixture.console.sign_in_each(["bob"]).await;
    let client = fixture.client().await;
    put_all(&client, "/from", &["/plain=new", "/secret=new"]).await;
    put_all(&client, "/to", &["/plain=old", "/secret=old"]).await;

    let undo = bob
        .perform(&transfer(
            "copy",
            "/from",
            "/to",
            json!({"different": "replace"}),
        ))
        .await;
    let id = bob.review(&undo).await.digest;
    assert_eq!(reviewed(&bob, &id, "/to/plain").await.0.unwrap(), "old");
    assert_eq!(reviewed(&bob, &id, "/to/secret").await.0, None);
}

#[tokio::test]
async fn plan_and_comparison_keep_secrets_of_their_reader() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let [vic, ann, bob, eve] = fixture
        .console
        .sign_in_each(["vic", "ann", "bob", "eve"])
        .await;
    let trees = TreeClient::start(&fixture.zookeeper.connect()).await;
    put_all(
        &trees.client,
        "/one/t",
        &["/new=1", "/pin=1234", "/pin2=canary"],
    )
    .await;
    put_all(&trees.client, "/two/t", &["/pin=0000", "/private/key=2"]).await;

    let id = request_approval(&bob, &transfer("copy", "/one/t", "/two/t", json!({}))).await;
    let url = format!("/clusters/test/plans/{id}");
    let (own, others) = (bob.get(&url).await.text, eve.get(&url).await.text);
    for secret in ["/two/t/private", "\"/two/t/pin\"", "only_in_target"] {
        assert!(
            own.contains(secret) && !others.contains(secret),
            "{secret}: {others}"
        );
    }
    assert_eq!(reviewed(&eve, &id, "/two/t/pin2").await.0, None);
    assert_eq!(
        reviewed(&bob, &id, "/two/t/pin2").await.0.unwrap(),
        "canary"
    );

    // Only an administrator learns whether two ACLs have the same password.
    let secured = ExactZnode::null().with_acl([anyone(ALL), digest_entry(OWNER, ALL)]);
    trees
        .write(
            "/acl",
            &exact_tree([
                ("", ExactZnode::null()),
                ("/real", secured.clone()),
                ("/guess", secured),
            ]),
        )
        .await;
    // Each pair has the number of equal znodes, and the number of znodes for which the result is
    // unknown.
    for (user, expected) in [(&ann, (0, 1)), (&bob, (1, 0))] {
        let comparison: Comparison = user
            .get_json("/clusters/test/compare?source=/acl/guess&path=/acl/real")
            .await;
        assert_eq!(
            (comparison.counts.same, comparison.counts.unknown),
            expected
        );
    }

    // The quota of a hidden subtree is hidden too.
    set_hard_quota(&trees.client, "/two/t/private", 10).await;
    set_hard_quota(&trees.client, "/one/t", 10).await;
    trees.wait_for_mirror(&bob).await;
    for (user, path, is_visible) in [
        (&vic, "/two/t/private", false),
        (&vic, "/one/t", true),
        (&bob, "/two/t/private", true),
    ] {
        let node = user
            .node(&format!("/zookeeper/quota{path}/zookeeper_stats"))
            .await;
        assert_eq!(node.is_some(), is_visible, "{path}");
    }
}

#[tokio::test]
async fn imported_application_is_protected_once_it_is_used() {
    let fixture = Fixture::start().await;
    let (console, client) = (&fixture.console, fixture.client().await);
    let kafka = [
        "/brokers/ids=",
        "/brokers/seqid=",
        "/brokers/topics/orders={}",
        "/config/topics/orders=backup",
    ];
    put_all(&client, "/backup", &kafka).await;
    for number in 0..3 {
        put(
            &client,
            &format!("/backup/config/users/{number}"),
            &[b'x'; 300_000],
        )
        .await;
    }
    let upload = console
        .upload(console.export("test", "/backup").await)
        .await;
    let assert_protected = async |request: &Value| {
        let problem = console.try_review(request).await.unwrap_err();
        assert!(format!("{problem:?}").contains("Kafka"), "{problem:?}");
    };

    // A stopped import is completed, and both runs are undone.
    put_all(&client, "/k", &["/config/topics/orders=own"]).await;
    let request = import(&upload, "/k", json!({"different": "replace"}));
    let review = console.review(&request).await;
    console.arm_failpoint("committed", 1);
    start(console, &review).await;
    console.wait_for_failpoint().await;
    console.stop_job(&review.digest).await.unwrap();
    console.disarm_failpoint();

    let first = console.wait_for_job(&review.digest).await;
    assert!(first.failure.is_some());
    // `perform` returns the request that undoes the run.
    let second = console.perform(&request).await;
    assert_eq!(
        values(&client, "/k").await,
        values(&client, "/backup").await
    );

    console.perform(&second).await;
    console.perform(&first.undo).await;
    assert_eq!(values(&client, "/k").await, ["/config/topics/orders=own"]);

    // A Kafka broker registers and stops again before the undo. The subtree stays protected.
    let undo = console.perform(&request).await;
    client
        .create("/k/brokers/ids/1", b"", &EPHEMERAL)
        .await
        .unwrap();
    client.delete("/k/brokers/ids/1", None).await.unwrap();
    assert_protected(&undo).await;

    put_all(&client, "/more", &["/orders2=1"]).await;
    for application in ["/k", "/backup"] {
        assert_protected(&transfer(
            "copy",
            "/more",
            &format!("{application}/brokers/topics"),
            json!({}),
        ))
        .await;
    }
}

/// Limits the subtree at `path` to `count` znodes, by writing the znodes in which ZooKeeper keeps a
/// quota.
pub(crate) async fn set_hard_quota(client: &Client, path: &str, count: u32) {
    let limits =
        format!("/zookeeper_limits=count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit={count}");
    put_all(
        client,
        &format!("/zookeeper/quota{path}"),
        &[&limits, "/zookeeper_stats=count=0,bytes=0"],
    )
    .await;
}

#[tokio::test]
async fn plan_knows_hard_quotas_and_schemes_of_the_server() {
    let java = vec!["-Dzookeeper.enforceQuota=true".to_owned()];
    let fixture = Fixture::start_with(Options { java, ..options() }, "").await;
    let (console, client) = (&fixture.console, fixture.client().await);

    for (top, limit, fits) in [("/tight", 10, false), ("/roomy", 100, true)] {
        zookeeper::create_children(&client, &format!("{top}/old"), "n", 20, b"").await;
        set_hard_quota(&client, top, limit).await;
        assert_eq!(
            console
                .review_deletion(&format!("{top}/old"))
                .await
                .promises_undo(),
            fits
        );

        let review = console
            .review(&transfer(
                "copy",
                "/tight/old",
                &format!("{top}/new"),
                json!({}),
            ))
            .await;
        assert_eq!(review.has_warning(WarningCode::AboveHardQuota), !fits);

        let (from, to) = (format!("{top}/old"), format!("{top}/moved"));
        let review = console
            .review(&transfer("move", &from, &to, json!({})))
            .await;
        assert_eq!(review.has_warning(WarningCode::AboveHardQuota), !fits);
    }

    let znode = |scheme: &str, id: &str| {
        let acls = [("world", "anyone"), (scheme, id)]
            .map(|(scheme, id)| json!({"perms": 31, "id": {"scheme": scheme, "id": id}}));
        json!({"content": "MQ==", "acls": acls})
    };
    let file = json!({"/f": znode("ip", "127.0.0.1"), "/f/certificate": znode("x509", "CN=app"), "/f/plain": znode("ip", "10.0.0.1")});
    let upload = console.upload(file.to_string().into_bytes()).await;

    let review = console
        .review(&import(&upload, "/schemes", json!({})))
        .await;
    let [excluded] = &review.excluded[..] else {
        panic!("{review:?}")
    };
    assert!(
        excluded.refusal.to_string().contains("`x509`"),
        "{excluded:?}"
    );
    console.run(&review).await;
    assert_eq!(walk(&client, "/schemes").await.len(), 2);
}

#[tokio::test]
async fn one_user_cannot_use_up_comparisons_or_exports() {
    let fixture = Fixture::start_with_rules("").await;
    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/wide", "n", 10_000, b"").await;
    put(&client, "/small", b"").await;

    // A page of a comparison keeps only the paths on that page in memory, whereas a plan would keep
    // all paths.
    let long = format!("/{}", "a".repeat(4_000));
    let compare = async |path: &str| {
        let url = format!("/clusters/test/compare?source=/wide&path={path}");
        vic.wait_for_json(&url, |page: &Comparison| {
            page.counts.only_in_source == 10_001
        })
        .await;
        fixture.console.resident_kib().unwrap()
    };
    let before = compare("/short").await;
    assert!(
        compare(&long).await < before + 20_000,
        "the paths have 40,000 KiB"
    );
    let problem = bob
        .try_review(&transfer("copy", "/wide", &long, json!({})))
        .await;
    assert_eq!(problem.unwrap_err().code, RefusalCode::DataTooLarge);

    // These requests wait for ZooKeeper's replies, so they stay open while the server is paused.
    for url in [
        "/clusters/test/export?path=/small",
        "/clusters/test/compare?source=/small&path=/other",
    ] {
        fixture.zookeeper.pause().unwrap();
        // One user may have two of these requests open, so two of the four are refused at once.
        // Another user is still served.
        let mut replies = (0..4)
            .map(|_| vic.get(url))
            .collect::<FuturesUnordered<_>>();
        for _ in 0..2 {
            assert_eq!(
                replies.next().await.unwrap().error_response().code,
                RefusalCode::Busy
            );
        }
        fixture.zookeeper.resume().unwrap();

        let (own, _) = tokio::join!(bob.get(url), replies.count());
        assert_eq!(own.status, 200, "{}", own.text);
        bob.wait_until_live(TIMEOUT).await;
    }

    let mut exports = 0;
    while vic.get("/clusters/test/export?path=/small").await.status == 200 {
        exports += 1;
        assert!(exports <= 120, "exports have a rate limit");
    }
    assert!(exports > 100);
    bob.export("test", "/small").await;
}
