// A serving demo, and a browser that fails a test for any error of the page.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { after, before } from "node:test";
import { promisify } from "node:util";
import { chromium } from "playwright-core";

const { ZEPTO_HOST, ZEPTO_CHROMIUM, ZEPTO_SCREENSHOTS } = process.env;

/** Its process, its nodes, and what it has printed. */
export const demo = { nodes: [], text: "" };
let browser;

before(async () => {
  demo.process = spawn(ZEPTO_HOST, ["demo", "--serve"], { stdio: ["ignore", "pipe", "inherit"] });
  demo.exit = once(demo.process, "exit");
  for await (const line of createInterface(demo.process.stdout)) {
    demo.text += `${line}\n`;
    const [name, address, page, , pid] = line.trim().split(/ +/);
    if (name.startsWith("node-")) demo.nodes.push({ name, address, page, pid: Number(pid) });
    if (name === "Ctrl-C") break;
  }
  assert.equal(demo.nodes.length, 3, demo.text);
  browser = await chromium.launch({
    executablePath: ZEPTO_CHROMIUM,
    args: ["--disable-gpu", "--disable-quic"],
  });
});

after(async () => {
  demo.process.kill("SIGINT");
  await browser?.close();
  await demo.exit;
});

/** Runs a command against the first node, and returns its output. */
export async function zepto(line, input) {
  const env = { ...process.env, ZEPTO_AT: demo.nodes[0].address };
  const running = promisify(execFile)(ZEPTO_HOST, line.split(" "), { env, timeout: 120000 });
  running.child.stdin.end(input);
  return (await running).stdout;
}

/** Starts a command against the first node, until the end of a test. */
export function background(test, line, cwd) {
  const env = { ...process.env, ZEPTO_AT: demo.nodes[0].address };
  const child = spawn(ZEPTO_HOST, line.split(" "), { env, cwd, stdio: "ignore" });
  const exit = once(child, "exit");
  test.after(() => child.kill("SIGKILL") && exit);
  return child;
}

/** Opens the page of a node until the end of a test. */
export async function open(test, { node = 0, hash = "", ...options } = {}) {
  const address = demo.nodes[node].page;
  const page = await browser.newPage({ viewport: { width: 1280, height: 860 }, ...options });
  page.setDefaultTimeout(90000);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error));
  page.on("request", (it) => it.url().startsWith(address) || errors.push(it.url()));
  page.on("console", (it) => it.text().startsWith("Failed to load") || errors.push(it.text()));
  test.after(async () => {
    await page.close();
    assert.deepEqual(errors, []);
  });
  await page.goto(address + hash);
  return page;
}

/** Waits until an element with a text is visible. */
export async function sees(page, selector, hasText) {
  try {
    await page.locator(selector, { hasText }).filter({ visible: true }).first().waitFor();
  } catch (error) {
    assert.fail(`${error}\n${await page.innerText("body")}`);
  }
}

/** The text of each cell of a table. */
export const rows = (page, selector) =>
  page
    .locator(`${selector} tbody tr`)
    .evaluateAll((all) => all.map((row) => [...row.cells].map((cell) => cell.textContent)));

export async function screenshot(page, name) {
  if (ZEPTO_SCREENSHOTS)
    await page.screenshot({ path: `${ZEPTO_SCREENSHOTS}/${name}.png`, fullPage: true });
}
