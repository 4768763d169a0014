//! Measures frames, memory and response times of a page.

use std::time::{Duration, Instant};

use serde_json::json;

use super::Browser;

/// Times between frames, in milliseconds.
#[derive(Debug, Clone, PartialEq)]
pub struct Frames {
    pub count: usize,
    pub median: f64,
    pub longest: f64,
    pub over_50_ms: usize,
    /// The number of the page's tasks that took over 50 ms. If a frame is late without such a task,
    /// the browser was waiting for a processor.
    pub long_tasks: usize,
}

impl Browser {
    /// Measures the times between frames for `span`, and runs a JavaScript statement before each
    /// frame.
    pub async fn measure_frames(&self, span: Duration, statement: &str) -> Frames {
        // A script may run for 30 seconds only, so the result is fetched later.
        let script = format!(
            "window.timing = {{ durations: [], long: 0, last: performance.now(), end: performance.now() + {} }}; \
             new PerformanceObserver(list => window.timing.long += list.getEntries().length).observe({{ type: 'longtask' }}); \
             const step = now => {{ const timing = window.timing; timing.durations.push(now - timing.last); timing.last = now; {statement}; \
             if (now < timing.end) requestAnimationFrame(step); else timing.done = true; }}; \
             requestAnimationFrame(now => {{ window.timing.last = now; requestAnimationFrame(step); }});",
            span.as_millis()
        );
        self.script(&script).await;
        tokio::time::sleep(span).await;
        self.wait_for_script("return window.timing.done", json!(true))
            .await;

        let mut durations: Vec<f64> = self.script_as("return window.timing.durations").await;
        durations.sort_by(f64::total_cmp);
        Frames {
            long_tasks: self.script_as("return window.timing.long").await,
            count: durations.len(),
            median: durations
                .get(durations.len() / 2)
                .copied()
                .unwrap_or_default(),
            longest: durations.last().copied().unwrap_or_default(),
            over_50_ms: durations
                .iter()
                .filter(|durations| **durations > 50.0)
                .count(),
        }
    }

    /// The share of `span` in which the page's main thread runs tasks. Time in which it waits for a
    /// processor does not count.
    pub async fn main_thread_share(&self, span: Duration) -> f64 {
        let task_seconds = async || {
            let reply = self.devtools("Performance.getMetrics", json!({})).await;
            let metrics = reply["metrics"].as_array().expect("a list of metrics");
            let tasks = metrics
                .iter()
                .find(|metric| metric["name"] == "TaskDuration");
            tasks
                .and_then(|metric| metric["value"].as_f64())
                .expect("the duration of tasks")
        };

        self.devtools("Performance.enable", json!({"timeDomain": "threadTicks"}))
            .await;
        let before = task_seconds().await;
        let start = Instant::now();
        tokio::time::sleep(span).await;

        let share = (task_seconds().await - before) / start.elapsed().as_secs_f64();
        self.devtools("Performance.disable", json!({})).await;
        share
    }

    /// Makes the page this many times slower. 1 ends the throttling.
    pub async fn throttle_processor(&self, slowdown: u32) {
        self.devtools("Emulation.setCPUThrottlingRate", json!({"rate": slowdown}))
            .await;
    }

    /// Limits the bandwidth that all requests share, in each direction, and delays each response by
    /// `latency`.
    pub async fn throttle_network(&self, bits_per_second: u64, latency: Duration) {
        let conditions = json!({
            "offline": false,
            "latency": latency.as_secs_f64() * 1_000.0,
            "downloadThroughput": bits_per_second / 8,
            "uploadThroughput": bits_per_second / 8,
        });

        self.devtools("Network.enable", json!({})).await;
        self.devtools("Network.emulateNetworkConditions", conditions)
            .await;
    }

    /// JavaScript objects and WebAssembly memory in bytes, after a garbage collection.
    pub async fn heap_bytes(&self) -> u64 {
        self.devtools("HeapProfiler.collectGarbage", json!({}))
            .await;
        let used = self.devtools("Runtime.getHeapUsage", json!({})).await;
        // DevTools reports WebAssembly memory as backing storage.
        let bytes = |key: &str| used[key].as_f64().unwrap_or_default() as u64;
        bytes("usedSize") + bytes("backingStorageSize")
    }

    /// Milliseconds from a JavaScript statement until an expression is true.
    pub async fn time_until(&self, statement: &str, expression: &str) -> f64 {
        self.time_from_start(
            &format!("const start = performance.now(); {statement}"),
            expression,
        )
        .await
    }

    /// Milliseconds from the start of the navigation until an expression is true.
    pub async fn time_since_navigation(&self, expression: &str) -> f64 {
        self.time_from_start("const start = 0", expression).await
    }

    /// Returns the milliseconds from `start` until an expression is true. The script `setup` must
    /// define the variable `start`.
    async fn time_from_start(&self, setup: &str, expression: &str) -> f64 {
        let poll = format!(
            "({expression}) ? done(performance.now() - start) : requestAnimationFrame(poll)"
        );
        let millis = self
            .async_script(&format!("{setup}; const poll = () => {poll}; poll();"))
            .await;
        millis.as_f64().expect("a number of milliseconds")
    }
}
