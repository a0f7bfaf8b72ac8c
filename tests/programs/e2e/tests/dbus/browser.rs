//! Headless Chromium, controlled through a pipe. [Chrome `DevTools` Protocol]

use bed::process::Process;
use libqdevice::base::Time;
use qdevice_system::clock;
use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, Stdio};
use std::time::Duration;

/// A browser with at least one window.
pub(crate) struct Browser {
    commands: ChildStdin,
    answers: BufReader<ChildStdout>,
    /// The window to which commands apply.
    pub(crate) window: Value,
    /// Script errors and blocked content.
    faults: Vec<String>,
    _process: Process,
}

impl Browser {
    pub(crate) fn open(url: &str) -> Self {
        // Chromium reads commands from descriptor 3 and writes answers to descriptor 4.
        let script = "exec chromium --headless --no-sandbox --disable-gpu --no-first-run --disable-sync \
            --disable-background-networking --disable-component-update --user-data-dir=/run/browser \
            --remote-debugging-pipe about:blank 3<&0 4>&1 </dev/null >/dev/null 2>&1";
        let mut command = Command::new("sh");
        command.args(["-c", script]).env("HOME", "/run");
        // Chromium would exit when a test stops the system bus.
        command.env("DBUS_SYSTEM_BUS_ADDRESS", "disabled:");
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process::start(&mut command).unwrap();
        let mut browser = Self {
            commands: process.stdin.take().unwrap(),
            answers: BufReader::new(process.stdout.take().unwrap()),
            window: Value::Null,
            faults: Vec::new(),
            _process: process,
        };
        browser.open_window(url);
        browser
    }

    /// Opens a page in a new window, to which the following commands apply.
    pub(crate) fn open_window(&mut self, url: &str) {
        self.window = Value::Null;
        let blank = json!({"url": "about:blank", "newWindow": true});
        let created = self.call("Target.createTarget", blank);
        let target = json!({"targetId": created["targetId"], "flatten": true});
        self.window = self.call("Target.attachToTarget", target)["sessionId"].clone();
        self.call("Runtime.enable", json!({}));
        self.call("Log.enable", json!({}));
        self.resize(1280, 900);
        self.call("Page.navigate", json!({"url": url}));
    }

    pub(crate) fn resize(&mut self, width: u32, height: u32) {
        let size =
            json!({"width": width, "height": height, "deviceScaleFactor": 1, "mobile": false});
        self.call("Emulation.setDeviceMetricsOverride", size);
    }

    /// Sends a command and returns the result. `Null` if it failed.
    pub(crate) fn call(&mut self, method: &str, parameters: Value) -> Value {
        let mut command = json!({"id": 1, "method": method, "params": parameters});
        if !self.window.is_null() {
            command["sessionId"] = self.window.clone();
        }
        write!(self.commands, "{command}\0").unwrap();
        loop {
            let mut answer = Vec::new();
            self.answers.read_until(0, &mut answer).unwrap();
            answer.pop();
            let mut answer: Value = serde_json::from_slice(&answer).unwrap();
            if answer["id"] == 1 {
                return answer["result"].take();
            }
            let parameters = &answer["params"];
            if answer["method"] == "Runtime.exceptionThrown"
                || parameters["entry"]["source"] == "security"
            {
                self.faults.push(parameters.to_string());
            }
        }
    }

    /// Runs a script in the page and returns its result.
    pub(crate) fn run(&mut self, script: &str) -> Value {
        let script = json!({"expression": script, "returnByValue": true, "awaitPromise": true});
        self.call("Runtime.evaluate", script)["result"]["value"].take()
    }

    /// Waits until a script returns true. Returns the time that this took, in milliseconds.
    pub(crate) fn until(&mut self, script: &str) -> u64 {
        self.until_current(|| script.to_owned())
    }

    /// Variant of [`Self::until`] for an expectation that may change while it waits.
    #[expect(clippy::disallowed_methods, reason = "the page changes at any time")]
    pub(crate) fn until_current(&mut self, mut script: impl FnMut() -> String) -> u64 {
        let start: Time = clock::now();
        loop {
            let script = script();
            let is_true = self.run(&script) == json!(true);
            let waited = clock::now().since(start);
            if is_true {
                return waited;
            }
            // With 300 clusters, the page needs half a minute on a very busy machine.
            if waited > 120_000 {
                let page = self.run("document.body.innerText");
                panic!("not true: {script}\n{page:#}\n{:#?}", self.faults);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until the first element that matches `selector` is visible and contains `text`.
    pub(crate) fn until_shown(&mut self, selector: &str, text: &str) -> u64 {
        self.until(&shows(selector, text))
    }

    /// Waits until the visible text of the page does not contain `text`.
    pub(crate) fn until_absent(&mut self, text: &str) {
        self.until(&format!(
            "!document.body.innerText.includes({})",
            json!(text)
        ));
    }

    /// Starts to record whether the visible text ever matches a regular expression of JavaScript.
    pub(crate) fn watch_for(&mut self, pattern: &str) {
        let script = format!(
            "window.matched = false;
            new MutationObserver(() =>
                matched ||= {pattern}.exec(document.body.innerText)?.input ?? false)
                .observe(document.body, {{subtree: true, childList: true, attributes: true}}), true"
        );
        assert_eq!(self.run(&script), json!(true));
    }

    /// Fails if the text has matched since [`Self::watch_for`].
    pub(crate) fn assert_never_matched(&mut self) {
        assert_eq!(self.run("matched"), json!(false));
    }

    /// Returns the position of the centre of an element.
    pub(crate) fn centre(&mut self, selector: &str) -> [f64; 2] {
        let script = format!(
            "(box => [box.x + box.width / 2, box.y + box.height / 2])
                (document.querySelector({selector:?}).getBoundingClientRect())"
        );
        serde_json::from_value(self.run(&script)).unwrap()
    }

    /// Presses the mouse button at one position, and releases it at another.
    pub(crate) fn drag(&mut self, from: [f64; 2], to: [f64; 2]) {
        for (kind, [x, y]) in [
            ("mousePressed", from),
            ("mouseMoved", to),
            ("mouseReleased", to),
        ] {
            let event = json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1});
            self.call("Input.dispatchMouseEvent", event);
        }
    }

    /// Sends a click event to an element. `number` is 2 for the second click of a double click.
    pub(crate) fn click(&mut self, selector: &str, number: u32) {
        let script = format!(
            "document.querySelector({selector:?}).dispatchEvent(
                new MouseEvent('click', {{bubbles: true, detail: {number}}}))"
        );
        assert_eq!(self.run(&script), json!(true), "{selector}");
    }

    /// Saves a picture of the window as PNG.
    pub(crate) fn save(&mut self, file: &Path) {
        let picture = self.call("Page.captureScreenshot", json!({"format": "png"}));
        let mut decoder = Command::new("base64");
        decoder.arg("--decode").stdin(Stdio::piped());
        let mut decoder = decoder.stdout(File::create(file).unwrap()).spawn().unwrap();
        let text = picture["data"].as_str().unwrap();
        decoder
            .stdin
            .take()
            .unwrap()
            .write_all(text.as_bytes())
            .unwrap();
        assert!(decoder.wait().unwrap().success());
    }

    /// Presses a key.
    pub(crate) fn press(&mut self, key: &str) {
        let (code, text) = match key {
            "Tab" => (9, ""),
            "Enter" => (13, "\r"),
            "Escape" => (27, ""),
            "ArrowUp" => (38, ""),
            "ArrowRight" => (39, ""),
            _ => panic!("unknown key {key}"),
        };
        let mut event = json!({"type": "keyDown", "key": key, "windowsVirtualKeyCode": code});
        if !text.is_empty() {
            event["text"] = json!(text);
        }
        self.call("Input.dispatchKeyEvent", event.clone());
        event["type"] = json!("keyUp");
        self.call("Input.dispatchKeyEvent", event);
    }
}

/// Returns a script that tests whether an element is visible and contains `text`.
pub(crate) fn shows(selector: &str, text: &str) -> String {
    format!(
        "(it => it.checkVisibility() && it.textContent.includes({}))
            (document.querySelector({selector:?}))",
        json!(text)
    )
}

/// Returns a script that tests whether the elements that match `selector` have exactly these texts.
pub(crate) fn has_texts(selector: &str, texts: &[impl Clone + Into<Value>]) -> String {
    format!(
        "JSON.stringify([...document.querySelectorAll({selector:?})]
            .filter(it => it.checkVisibility()).map(it => it.textContent))
            === JSON.stringify({})",
        Value::from(texts)
    )
}

impl Drop for Browser {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert!(self.faults.is_empty(), "{:#?}", self.faults);
        }
    }
}
