"""Runs the tests of jupyter_kernel_test, and an interrupt and a restart by Jupyter's kernel manager."""

import unittest

import jupyter_kernel_test

jupyter_kernel_test.TIMEOUT = 120


class Messages(jupyter_kernel_test.KernelTests):
    kernel_name = "farm"
    language_name = "go"
    file_extension = ".go"

    code_hello_world = 'import "fmt"\nfmt.Println("hello, world")'
    code_stderr = 'import "os"\nos.Stderr.WriteString("oops")'
    code_generate_error = 'panic("boom")'
    code_execute_result = [
        {"code": "6 * 7", "result": "42"},
        {"code": "[]struct{ A, B int }{{1, 2}}", "mime": "text/html"},
        {"code": 'import "image"\nimage.NewGray(image.Rect(0, 0, 2, 2))', "mime": "image/png"},
    ]
    code_display_data = [{"code": "ys := []int{1, 4, 9}\n%plot line ys", "mime": "image/svg+xml"}]
    code_inspect_sample = "len"
    completion_samples = [{"text": "appen", "matches": ["append"]}, {"text": "%res", "matches": ["%reset"]}]
    complete_code_samples = ["1", "func f() {}", "%who"]
    incomplete_code_samples = ["func f() {", "s := `text"]
    invalid_code_samples = ["1 )"]

    def execute_helper(self, code, timeout=120, **options):
        return super().execute_helper(code, timeout=timeout, **options)

    def run_cell(self, code, on_output=lambda message: None):
        outputs = []

        def collect(message):
            if message["msg_type"] in ("stream", "display_data", "execute_result"):
                outputs.append(message["content"].get("data", {}).get("text/plain"))
                on_output(message)

        return self.kc.execute_interactive(code, output_hook=collect, timeout=120)["content"], outputs

    def test_interrupt_and_restart(self):
        self.run_cell("kept := 1")
        reply, _ = self.run_cell('import "fmt"\nkept = 2\nfmt.Println()\nfor {}', lambda _: self.km.interrupt_kernel())
        self.assertEqual(reply["ename"], "interrupted")
        self.km.restart_kernel()
        self.kc.wait_for_ready(timeout=120)
        _, (greeting, value) = self.run_cell("kept")
        self.assertIn("Back in the namespace", greeting)
        self.assertEqual(value, "1")


class Welcome(jupyter_kernel_test.IopubWelcomeTests):
    kernel_name = "farm"
    support_iopub_welcome = True


if __name__ == "__main__":
    unittest.main(verbosity=2)
