//! Text from ZooKeeper is shown as text: it does not run, change the page, or hide.

use std::time::Duration;

use harness::browser::Browser;
use harness::untrusted_strings::untrusted_strings;
use harness::zookeeper::{EPHEMERAL, PERSISTENT};
use harness::{Console, Fixture, encode_query};
use serde_json::{Value, json};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};
use zooscope_protocol::ZnodePath;

use crate::FIXTURE;
use crate::editor::wait_for_shown;
use crate::helpers::{
    EXECUTE, PLAN_DIALOG, RELEASE_BUTTON, close_plan, open_as, open_screen, plan_text,
    row_selector, start_with_users, wait_until_done,
};

/// Returns scripts that ran, elements that were injected, and invisible characters.
const FIND_PROBLEMS: &str = r#"
    const problems = [];
    if (window.harmed) problems.push("a script ran");
    if (({}).polluted !== undefined || Object.keys(Object.prototype).length) problems.push("Object.prototype was changed");
    for (const line of window.cspViolations) problems.push(`CSP violation: ${line}`);
    const shadowRoots = [...document.querySelectorAll("*")].flatMap(element => element.shadowRoot ?? []);
    const all = selector => [document, ...shadowRoots].flatMap(root => [...root.querySelectorAll(selector)]);
    // The editor puts empty images beside its marks, for the cursor.
    const injected = "[data-evil], x-evil, img:not(.cm-widgetBuffer), iframe, object, embed, base, math, details[ontoggle], plaintext, xmp, frame, meta[http-equiv], form[action*=evil]";
    for (const element of all(injected)) problems.push(`injected element: ${element.outerHTML.slice(0, 200)}`);
    // Uses the browser's own Unicode tables.
    const hidden = /(?![\n\r\t])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/u;
    const check = (where, text) => { if (hidden.test(text)) problems.push(`invisible character in ${where}: ${JSON.stringify(text.slice(0, 200))}`); };
    check("the title", document.title);
    for (const root of [document.documentElement, ...shadowRoots]) {
        const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
        while (texts.nextNode()) check(`<${texts.currentNode.parentElement?.localName} class="${texts.currentNode.parentElement?.className}">`, texts.currentNode.data);
    }
    for (const element of all("*")) {
        for (const {name, value} of element.attributes) {
            if (name.startsWith("on")) problems.push(`injected attribute: ${name}`);
            if (name === "title" || name === "placeholder" || name === "alt" || name === "data-error" || name.startsWith("aria-")) check(`${name} of <${element.localName}>`, value);
            if (["href", "src", "action"].includes(name) && !/^(\/|#|https?:)/.test(value)) problems.push(`injected URL: ${value.slice(0, 200)}`);
        }
    }
    return problems.slice(0, 20);"#;

/// Navigates without loading the page.
const NAVIGATE: &str =
    "history.pushState({}, '', arguments[0]); dispatchEvent(new PopStateEvent('popstate'));";

async fn assert_harmless(browser: &Browser, what: &str) {
    assert_eq!(browser.script(FIND_PROBLEMS).await, json!([]), "{what}");
}

async fn navigate(browser: &Browser, url: &str) {
    browser
        .client()
        .execute(NAVIGATE, vec![json!(url)])
        .await
        .unwrap();
}

async fn wait_for_drawing(browser: &Browser) {
    browser
        .async_script("requestAnimationFrame(() => requestAnimationFrame(done))")
        .await;
}

/// Checks all rows of a list, which must have at least `min_rows`.
async fn scroll_through(browser: &Browser, what: &str, min_rows: usize) {
    let mut seen = std::collections::BTreeSet::new();
    loop {
        wait_for_drawing(browser).await;
        assert_harmless(browser, what).await;
        seen.extend(browser.attributes("[data-path]", "data-path").await);

        let scroll_down = "const list = [...document.querySelectorAll('main *')].filter(element =>
                element.scrollHeight > element.clientHeight + 2 && ['auto', 'scroll'].includes(getComputedStyle(element).overflowY))
                .sort((a, b) => b.scrollHeight - a.scrollHeight)[0];
            if (!list) return false;
            const before = list.scrollTop;
            list.scrollTop += list.clientHeight * 0.8;
            return list.scrollTop > before;";
        if seen.len() < min_rows {
            // At the end of the list, the next rows may still be loading.
            browser.wait_for_script(scroll_down, json!(true)).await;
        } else if browser.script(scroll_down).await != json!(true) {
            return;
        }
    }
}

/// Uses the test strings as names, as data, in ACLs and as lock holders.
async fn create_untrusted_znodes(client: &Client) -> Vec<String> {
    let texts = untrusted_strings();
    let root = ZnodePath::parse("/hostile").unwrap();
    let names: Vec<String> = texts
        .iter()
        // ZooKeeper accepts no characters beyond U+FFFF, which `ZnodePath` does not check.
        .filter(|text| text.len() < 1_000 && text.chars().all(|c| c < '\u{10000}'))
        .filter(|text| !text.contains('/') && root.child(text).is_ok())
        .cloned()
        .collect();
    assert!(names.len() > 120, "{} usable as names", names.len());

    for directory in [
        "/hostile",
        "/hostile/tree",
        "/hostile/data",
        "/hostile/locks",
    ] {
        client.mkdir(directory, &PERSISTENT).await.unwrap();
    }

    let mut acls = vec![Acl::new(Permission::ALL, AuthId::anyone())];
    for (index, text) in texts.iter().enumerate() {
        let path = format!("/hostile/data/n{index:03}");
        client
            .create(&path, text.as_bytes(), &PERSISTENT)
            .await
            .unwrap();

        // An ACL with characters beyond U+FFFF cannot be read back.
        let is_unusable = |c: char| matches!(c, ':' | '\0' | '\u{10000}'..);
        let id = AuthId::new("digest", &format!("a{}:x", text.replace(is_unusable, "_")));
        acls.push(Acl::new(Permission::READ, id));
    }

    let mode = CreateMode::Persistent.with_acls(Acls::new(&acls));
    client.create("/hostile/access", b"", &mode).await.unwrap();

    for (index, name) in names.iter().enumerate() {
        client
            .create(
                &format!("/hostile/tree/{name}"),
                name.as_bytes(),
                &PERSISTENT,
            )
            .await
            .unwrap();

        let lock = format!("/hostile/locks/{name}");
        client.create(&lock, b"", &PERSISTENT).await.unwrap();
        let identity = &texts[index % texts.len()];
        let contender = format!("{lock}/{index:032x}__lock__0000000000");

        client
            .create(&contender, identity.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
    }

    names
}

#[tokio::test]
async fn hostile_text_is_harmless_in_the_tree() {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    let names = create_untrusted_znodes(&client).await;

    browser.record_csp_violations().await;
    let screen = "tree?path=/hostile/tree&tab=children";
    open_as(&browser, &fixture.console, "bob", screen).await;
    expand(&browser, "/hostile").await;
    expand(&browser, "/hostile/tree").await;
    browser
        .find("[data-testid=tree-row][data-path^='/hostile/tree/']")
        .await;

    scroll_through(&browser, "the tree", names.len() + 1).await;

    for (index, text) in untrusted_strings().iter().enumerate() {
        let path = format!("/hostile/data/n{index:03}");
        navigate(
            &browser,
            &format!("/c/test/tree?path={}&tab=data", encode_query(&path)),
        )
        .await;

        let name = format!("n{index:03}");
        browser.wait_for_text(".crumbs", &name).await;
        let is_shown = async || match browser.editor_text("editor-text").await {
            shown if shown.is_empty() && !text.is_empty() => Err(shown),
            _ => Ok(()),
        };
        browser.wait_for("the data is shown", is_shown).await;
        assert_harmless(&browser, &format!("{path}: {text:?}")).await;
    }

    for name in &names {
        let path = encode_query(&format!("/hostile/tree/{name}"));
        navigate(&browser, &format!("/c/test/tree?path={path}")).await;
        wait_for_drawing(&browser).await;
        assert_harmless(&browser, &format!("the znode {name:?}")).await;
    }

    navigate(&browser, "/c/test/tree?path=/hostile/access&tab=access").await;
    browser.wait_for_text(".access-tab", "world:anyone").await;
    assert_harmless(&browser, "the ACL").await;

    check_prototype_names(&browser).await;
    browser.close().await;
}

#[tokio::test]
async fn hostile_text_is_harmless_on_all_other_screens() {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    let names = create_untrusted_znodes(&client).await;
    write_untrusted_reasons(&fixture.console).await;

    browser.record_csp_violations().await;
    open_as(&browser, &fixture.console, "bob", "locks").await;

    for (index, name) in names.iter().enumerate() {
        open_lock(&browser, index, name).await;
        assert_harmless(&browser, &format!("the lock {name:?}")).await;
    }

    let screens = "locks overview sessions waits problems queues settings approvals audit";
    for screen in screens.split(' ') {
        open_screen(&browser, &fixture.console, screen).await;
        browser.wait_until_gone("main .bone").await;
        let min_rows = if screen == "locks" { names.len() } else { 0 };
        scroll_through(&browser, screen, min_rows).await;
    }

    // The events have the strings as paths, as data and as names of clients.
    open_screen(&browser, &fixture.console, "tree?path=/hostile").await;
    browser.find_id("event-row").await;
    scroll_through(&browser, "the events", 0).await;

    check_dialogs(&browser, &fixture, &names).await;
    browser.close().await;
}

async fn open_lock(browser: &Browser, index: usize, name: &str) {
    let path = encode_query(&format!("/hostile/locks/{name}"));
    navigate(browser, &format!("/c/test/lock?path={path}")).await;
    browser
        .find(&format!(
            "[data-testid=holder][data-path*='{index:032x}__lock__']"
        ))
        .await;
}

async fn expand(browser: &Browser, path: &str) {
    let row = row_selector("tree", path);
    browser.find(&row).await;
    if browser.attribute(&row, "aria-expanded").await.as_deref() != Some("true") {
        browser.click_selector(&format!("{row} .twist")).await;
    }
}

/// Uses the test strings as reasons, which the audit log and the freeze banner show.
async fn write_untrusted_reasons(console: &Console) {
    let bob = console.sign_in("bob").await;
    let is_valid_reason = |text: &&String| (3..=500).contains(&text.trim().chars().count());
    let texts = untrusted_strings();
    let reasons: Vec<&String> = texts.iter().filter(is_valid_reason).collect();
    assert!(reasons.len() > 150);

    for (index, reason) in reasons.iter().enumerate() {
        let reply = bob
            .post("/freeze", &json!({"on": index % 2 == 0, "reason": reason}))
            .await;
        assert_eq!(reply.status, 200, "{reason:?}: {}", reply.text);
    }

    bob.post(
        "/freeze",
        &json!({"on": true, "reason": "<b data-evil>x</b>\u{202e}pots"}),
    )
    .await;
}

async fn check_dialogs(browser: &Browser, fixture: &Fixture, names: &[String]) {
    let bob = fixture.console.sign_in("bob").await;
    assert_eq!(
        bob.post("/freeze", &json!({"on": false, "reason": "go on"}))
            .await
            .status,
        200
    );

    open_screen(browser, &fixture.console, "locks").await;
    for (index, name) in names.iter().enumerate().step_by(7) {
        open_lock(browser, index, name).await;
        browser.click_selector(RELEASE_BUTTON).await;
        plan_text(browser).await;
        browser.fill("plan-reason", "<b data-evil>x</b>").await;
        assert_harmless(browser, &format!("the plan for {name:?}")).await;
        close_plan(browser).await;
    }

    // The user agent is untrusted text too. It appears in the user's list of sessions.
    let other = fixture
        .console
        .request("POST", "/login")
        .headers(fixture.console.frontend_headers());
    let other = other
        .header("user-agent", "<b data-evil>x</b>")
        .json(&json!({"user": "bob", "password": harness::user::PASSWORD}));
    assert_eq!(fixture.console.send(other).await.status, 200);

    open_screen(browser, &fixture.console, "locks").await;
    browser.click("person").await;
    browser.click("sign-ins-button").await;
    browser
        .wait_for_text("[data-testid=sign-ins-dialog]", "data-evil")
        .await;
    assert_harmless(browser, "the list of sessions").await;
}

/// Names such as `__proto__` are ordinary text.
async fn check_prototype_names(browser: &Browser) {
    for (index, text) in untrusted_strings()
        .iter()
        .enumerate()
        .filter(|(_, text)| text.contains("__proto__") || text.contains("constructor"))
    {
        navigate(
            browser,
            &format!("/c/test/tree?path=/hostile/data/n{index:03}"),
        )
        .await;

        let key = if text.contains("__proto__") {
            "__proto__"
        } else {
            "constructor"
        };
        wait_for_shown(browser, key).await;
        assert_harmless(browser, text).await;
    }

    for name in ["__proto__", "constructor", "toString"] {
        navigate(browser, &format!("/c/test/tree?path=/hostile/tree/{name}")).await;
        browser.wait_for_text(".crumbs", name).await;
    }
}

#[tokio::test]
async fn page_and_server_escape_the_same_characters() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    open_screen(&browser, &fixture.console, "overview").await;

    // The page replaces invisible characters in every text that it puts into the DOM. This script
    // lists the characters that it replaces.
    let script = "
        const found = [];
        for (let code = 0; code <= 0x10ffff; code++) {
            if (code >= 0xd800 && code <= 0xdfff) continue;
            const c = String.fromCodePoint(code);
            if (document.createTextNode(c).data !== c) found.push(code);
        }
        return found;";
    let page: Vec<u32> = browser.script_as(script).await;

    let server: Vec<u32> = ('\0'..=char::MAX)
        .filter(|c| zooscope_protocol::text::escape::is_invisible(*c))
        .map(u32::from)
        .collect();
    assert_eq!(page, server);

    // All DOM interfaces escape the text. The script returns the number of different results, the
    // first result, and whether a `data-` attribute has kept the raw text.
    let scripts = "
        const text = document.createTextNode(''), box = document.createElement('p'), c = 'a\\u202eb', before = document.title;
        const shown = [document.createTextNode(c).data];
        text.data = c; shown.push(text.data);
        text.nodeValue = c; shown.push(text.data);
        box.textContent = c; shown.push(box.textContent);
        box.title = ''; box.setAttribute('title', c); shown.push(box.title);
        box.setAttribute('aria-label', c); shown.push(box.ariaLabel);
        document.title = c; shown.push(document.title);
        document.title = before;
        box.setAttribute('data-path', c);
        return [new Set(shown).size, shown[0], box.dataset.path === c];";
    assert_eq!(
        browser.script(scripts).await,
        json!([1, "a\\u{202e}b", true])
    );

    browser.close().await;
}

#[tokio::test]
async fn injected_script_does_not_run() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    browser.record_csp_violations().await;
    open_screen(&browser, &fixture.console, "overview").await;
    assert_harmless(&browser, "the overview").await;

    let attempts: [(&str, &str); 9] = [
        ("markup", "document.body.innerHTML += '<b data-evil>x</b>'"),
        (
            "markup with a handler",
            "document.body.insertAdjacentHTML('beforeend', '<p onclick=\"harmed=1\">x</p>')",
        ),
        (
            "an image",
            "document.createElement('div').innerHTML = '<img src=x onerror=harmed=1>'",
        ),
        (
            "a fragment",
            "document.createRange().createContextualFragment('<script>harmed=1</' + 'script>')",
        ),
        (
            "a script's text",
            "const s = document.createElement('script'); s.text = 'harmed=1'; document.body.append(s)",
        ),
        (
            "a script from elsewhere",
            "const s = document.createElement('script'); s.src = 'http://evil.test/x.js'; document.body.append(s)",
        ),
        ("an evaluation", "window.setTimeout('harmed=1', 0)"),
        (
            "another policy",
            "trustedTypes.createPolicy('other', {createHTML: x => x})",
        ),
        (
            "a frame's markup",
            "document.createElement('iframe').srcdoc = '<script>parent.harmed=1</' + 'script>'",
        ),
    ];

    for (what, attempt) in attempts {
        let script =
            format!("try {{ {attempt}; return 'no error' }} catch (error) {{ return error.name }}");
        let result = browser.script(&script).await;
        assert!(
            ["TypeError", "EvalError"].contains(&result.as_str().unwrap()),
            "{what}: {result}"
        );
    }

    let inline = "
        const script = document.createElement('script');
        script.append('harmed=1');
        document.body.append(script);
        const link = document.createElement('a');
        link.href = 'javascript:harmed=1';
        document.body.append(link);
        link.click();
        const button = document.createElement('button');
        try { button.setAttribute('onclick', 'harmed=1') } catch {}
        document.body.append(button);
        button.click();";
    browser.script(inline).await;
    tokio::time::sleep(Duration::from_millis(300)).await;

    assert_eq!(
        browser.script("return window.harmed ?? null").await,
        Value::Null,
        "no script ran"
    );

    let violations = browser.csp_violations().await.join("\n");
    assert!(
        violations.contains("require-trusted-types-for") && violations.contains("script-src"),
        "{violations}"
    );

    // The frontend's own markup is allowed.
    let plain =
        "const box = document.createElement('template'); box.innerHTML = '<span class=\"spring\"></span>';
        return box.content.firstChild.className";
    assert_eq!(browser.script(plain).await, json!("spring"));
    browser.clear_console_errors().await;
    browser.close().await;
}

#[tokio::test]
async fn lookalike_name_does_not_confirm_plan() {
    let fixture = start_with_users("").await;
    let kazoo = fixture.kazoo().await;
    let browser = Browser::start().await;

    // Without escaping, the direction marks would make this name look like `payments`.
    let queue = "/spoof/pay\u{202e}stnem\u{202c}";
    let name = "pay\\u{202e}stnem\\u{202c}";
    kazoo.create_client("q", "Queue", queue, json!({})).await;
    kazoo.put("q", "one").await;
    browser.record_csp_violations().await;
    open_as(
        &browser,
        &fixture.console,
        "bob",
        &format!("queue?path={}", encode_query(queue)),
    )
    .await;

    browser.click("put-button").await;
    browser.replace_editor_text("put-data", "two").await;
    browser.click("put-review").await;
    assert!(plan_text(&browser).await.contains(name));
    assert_harmless(&browser, "the plan").await;

    browser.fill("plan-reason", "a test").await;
    for other in ["payments", "paystnem", queue.rsplit('/').next().unwrap()] {
        browser
            .script("document.querySelector('[data-testid=plan-confirm]').value = ''")
            .await;
        browser.fill("plan-confirm", other).await;
        browser.wait_for_text(PLAN_DIALOG, "The text is not").await;

        assert!(
            !browser.is_enabled(EXECUTE).await,
            "{other:?} does not confirm it"
        );
    }

    browser.fill("plan-confirm", name).await;
    browser.wait_until_enabled(EXECUTE, true).await;
    browser.click_selector(EXECUTE).await;
    wait_until_done(&browser).await;
    browser.close().await;
}
