openapi: 3.0.3
info:
  title: farm
  version: "1"
  description: Tasks, jobs and namespaces of a farm. Every node serves these routes. docs/http.md is the guide.
servers:
  - url: http://127.0.0.1:7402/v1
security:
  - token: []
  - {} # an open farm
paths:
  /tasks:
    post:
      operationId: submitTask
      summary: Submit a task
      parameters:
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Submission"}}}
      responses:
        "200": {$ref: "#/components/responses/Holder"}
        "201": {$ref: "#/components/responses/Submitted"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: listTasks
      summary: List tasks
      parameters:
        - {name: state, in: query, schema: {type: string, enum: [queued, running, succeeded, failed, cancelled, unheard, unconfirmed]}}
        - {name: queue, in: query, schema: {type: string}}
        - {name: key, in: query, schema: {type: string}}
        - {name: namespace, in: query, schema: {type: string}}
        - {name: job, in: query, schema: {type: string}}
        - {name: handler, in: query, schema: {type: string}}
        - {name: method, in: query, schema: {type: string}}
        - {name: source, in: query, schema: {type: string}}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200":
          description: One page of the tasks that match all parameters.
          content: {application/json: {schema: {$ref: "#/components/schemas/TaskPage"}}}
        default: {$ref: "#/components/responses/Error"}
  /tasks/{id}:
    get:
      operationId: showTask
      summary: Show a task, or wait for it
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Task"}
        default: {$ref: "#/components/responses/Error"}
  /tasks/{id}/cancel:
    post:
      operationId: cancelTask
      summary: Cancel a task
      description: A running task can still succeed before its worker has stopped it. A finished task does not change.
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/idempotencyKey"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Task"}
        default: {$ref: "#/components/responses/Error"}
  /tasks/{id}/log:
    get:
      operationId: followLog
      summary: Read the output of a task
      parameters:
        - $ref: "#/components/parameters/id"
      responses:
        "200":
          description: Standard output and standard error as they arrive. The answer ends with the task.
          content: {text/plain: {schema: {type: string}}}
        default: {$ref: "#/components/responses/Error"}
  /jobs:
    post:
      operationId: startJob
      summary: Start or continue a job
      description: The same field id with the same content continues the job, also a cancelled one, whose limits the request can raise. Other content is a conflict. The node checks the code and all inputs first, and a refusal leaves no job.
      parameters:
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        description: An archive has the JobStart in its file job.json, and beside that the files of the job.
        content:
          application/json: {schema: {$ref: "#/components/schemas/JobStart"}}
          application/x-tar: {schema: {type: string, format: binary}}
      responses:
        "201":
          description: The farm has all inputs, unless too many have failed. The state of the job tells whether it has ended, and how.
          headers:
            Location: {required: true, description: Path of the job., schema: {type: string}}
          content: {application/json: {schema: {$ref: "#/components/schemas/StartedJob"}}}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: listJobs
      summary: List jobs, the newest first
      parameters:
        - {name: state, in: query, schema: {type: string, enum: [open, running, succeeded, failed, cancelled]}}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200":
          description: The jobs.
          content: {application/json: {schema: {$ref: "#/components/schemas/JobList"}}}
        default: {$ref: "#/components/responses/Error"}
  /jobs/{id}/cancel:
    post:
      operationId: cancelJob
      summary: Cancel a job
      description: A finished job does not change.
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/idempotencyKey"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Job"}
        default: {$ref: "#/components/responses/Error"}
  /jobs/{id}/retry:
    post:
      operationId: retryJob
      summary: Run the failed and cancelled inputs of a job again
      description: A job without such inputs is a conflict.
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/idempotencyKey"
        - $ref: "#/components/parameters/wait"
      requestBody:
        content: {application/json: {schema: {$ref: "#/components/schemas/JobRetry"}}}
      responses:
        "200": {$ref: "#/components/responses/Job"}
        default: {$ref: "#/components/responses/Error"}
  /jobs/{id}/files:
    get:
      operationId: sendFiles
      summary: Fetch the files that a job has created
      description: A job that has not ended, or that keeps no files, is a conflict.
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: The files that --out-dir would have. After an error the connection breaks.
          content: {application/x-tar: {schema: {type: string, format: binary}}}
        default: {$ref: "#/components/responses/Error"}
  /jobs/{id}:
    delete:
      operationId: removeJob
      summary: Remove a finished job with its results and files
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/idempotencyKey"
      responses:
        "204": {description: The job is removed.}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: showJob
      summary: Show a job, or wait for it
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/wait"
      responses:
        "200": {$ref: "#/components/responses/Job"}
        default: {$ref: "#/components/responses/Error"}
  /jobs/{id}/results:
    get:
      operationId: listResults
      summary: Read the results of a job
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200":
          description: One page of the job's inputs with their results.
          content: {application/json: {schema: {$ref: "#/components/schemas/ResultPage"}}}
        default: {$ref: "#/components/responses/Error"}
  /loops:
    get:
      operationId: listLoops
      summary: List loops
      responses:
        "200":
          description: The loops that the token may see.
          content: {application/json: {schema: {$ref: "#/components/schemas/LoopList"}}}
        default: {$ref: "#/components/responses/Error"}
  /loops/{id}:
    get:
      operationId: showLoop
      summary: Show a loop, or wait for it
      parameters:
        - $ref: "#/components/parameters/id"
        - $ref: "#/components/parameters/wait"
      responses:
        "200":
          description: The loop, with the series of its values.
          content: {application/json: {schema: {$ref: "#/components/schemas/ShownLoop"}}}
        default: {$ref: "#/components/responses/Error"}
  /namespaces/{namespace}/exec:
    post:
      operationId: execute
      summary: Run a cell in a namespace
      description: Without the parameter wait, this route waits for one minute.
      parameters:
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        description: Go source.
        content: {text/plain: {schema: {type: string}}}
      responses:
        "201": {$ref: "#/components/responses/Submitted"}
        default: {$ref: "#/components/responses/Error"}
  /namespaces/{namespace}/call/{method}:
    post:
      operationId: callMethod
      summary: Call a deployed method
      description: >-
        Without the parameter wait, this route waits for one minute. If the method returns an error, the task has the state failed,
        and its error has the kind error and that text as its message. A call with options is a task with the fields namespace, call and inputs.
      parameters:
        - $ref: "#/components/parameters/namespace"
        - {name: method, in: path, required: true, description: A name such as Account.Deposit., schema: {type: string}}
        - $ref: "#/components/parameters/wait"
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        description: The argument, or an array for several parameters. A method without parameters gets no body.
        content: {application/json: {schema: {nullable: true}}}
      responses:
        "201": {$ref: "#/components/responses/Submitted"}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: readObject
      summary: Read a deployed object
      description: >-
        Runs a method that has the line //farm:read in its comment, without a task. A missing object has the status 404, and a method without
        that line 405. If the method returns an error, the status is 422, and the error has the kind error and that text as its message.
        Any other failure of the method has the status 500 and the kind failed.
      parameters:
        - $ref: "#/components/parameters/namespace"
        - {name: method, in: path, required: true, description: A name such as Account.Balance., schema: {type: string}}
        - {name: input, in: query, description: "JSON of the argument, or an array for several parameters.", schema: {type: string}}
        - {name: wait, in: query, description: "Timeout of the read, of at most 10m. After this time the status is 504.", schema: {type: string, default: 30s}}
      responses:
        "200":
          description: The result of the method.
          content: {application/json: {schema: {$ref: "#/components/schemas/Read"}}}
        default: {$ref: "#/components/responses/Error"}
  /namespaces/{namespace}/variables/{key}:
    parameters:
      - $ref: "#/components/parameters/namespace"
      - {name: key, in: path, required: true, description: Name of the variable., schema: {type: string}}
    put:
      operationId: setVariable
      summary: Set a variable
      description: An existing variable keeps its type. The change waits for its turn among the tasks of the namespace.
      parameters:
        - $ref: "#/components/parameters/idempotencyKey"
      requestBody:
        required: true
        content:
          application/json: {schema: {nullable: true}}
          application/x-npy: {schema: {type: string, format: binary}}
      responses:
        "204": {description: The variable is set.}
        default: {$ref: "#/components/responses/Error"}
    get:
      operationId: getVariable
      summary: Read a variable
      responses:
        "200":
          description: The variable with its value.
          content: {application/json: {schema: {$ref: "#/components/schemas/Variable"}}}
        default: {$ref: "#/components/responses/Error"}
  /export/{command}/{selection}/{file}:
    get:
      operationId: sendExport
      summary: Read variables of many namespaces as a table or an array
      description: The answer begins when the file is complete. The route ignores ranges, and HEAD states no length.
      parameters:
        - {name: command, in: path, required: true, description: "get has one row for each namespace, and gather one for each element.", schema: {type: string, enum: [get, gather]}}
        - {name: selection, in: path, required: true, description: "A namespace or a group, such as acct-%2A.", schema: {type: string}}
        - {name: file, in: path, required: true, description: "The variables and the extension of a format, such as Money,Owner.parquet.", schema: {type: string}}
        - {name: pages, in: query, description: Accept values from several moments if the farm cannot keep one., schema: {type: boolean, default: false}}
      responses:
        "200":
          description: The file that "farm get --out" or "farm gather --out" would write with --raw-csv.
          headers:
            Farm-Note: {description: Text for people about values that the format stores in another form. It can occur several times., schema: {type: string}}
          content: {"*/*": {schema: {type: string, format: binary}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: A token from "farm token create".}
  parameters:
    id: {name: id, in: path, required: true, description: Write a slash as %2F., schema: {type: string}}
    namespace: {name: namespace, in: path, required: true, schema: {type: string}}
    wait:
      name: wait
      in: query
      description: Longest time to wait for the end, such as 30s, and at most 10m. After this time the answer has the present state.
      schema: {type: string}
    limit: {name: limit, in: query, description: Most elements of the page., schema: {type: integer, minimum: 1, maximum: 1000, default: 100}}
    cursor: {name: cursor, in: query, description: The field next of the previous page., schema: {type: string}}
    idempotencyKey:
      name: Idempotency-Key
      in: header
      description: A repeated request with the same key has no further effect. The same key with other work, options or values is a conflict.
      schema: {type: string}
  responses:
    Task:
      description: The task. Its state tells whether it has ended, and how.
      content: {application/json: {schema: {$ref: "#/components/schemas/Task"}}}
    Job:
      description: The job. Its state tells whether it has ended, and how.
      content: {application/json: {schema: {$ref: "#/components/schemas/Job"}}}
    Submitted:
      description: The task is durable. Its state tells whether it has ended, and how.
      headers:
        Location: {required: true, description: Path of the task., schema: {type: string}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Task"}}}
    Holder:
      description: Another task holds the unique key, so farm has created none. This is the other task. A request with wait gets the status 409 instead if the two tasks differ in their handler.
      content: {application/json: {schema: {$ref: "#/components/schemas/Task"}}}
    Error:
      description: The request has failed. docs/reference/http.md lists the status codes.
      content: {application/json: {schema: {$ref: "#/components/schemas/ErrorAnswer"}}}
  # go generate ./cmd/farm/... writes the rest of this file.
  schemas:
    Earlier:
      type: object
      required: [attempt]
      properties:
        attempt: {type: integer, format: int64, description: "number of the attempt"}
        cpu_seconds: {type: number, description: "processor time of the attempt, after its end; none if it is not known"}
        peak_memory: {type: integer, format: int64, description: "peak memory of the attempt in bytes, after its end; none if it is not known"}
    Error:
      type: object
      required: [kind, message]
      properties:
        kind: {type: string, description: "compile, not-allowed, panic, exit, crash, timeout, memory, cancelled, unserializable, limit, goroutine, call, conflict, not-found, invalid, lost, expired, dependency, interrupted or internal; for a handler also error (a returned error) and stuck"}
        message: {type: string, description: "text for people; positions in a cell are line:column"}
        stack: {type: array, items: {type: string}, description: "stack of a panic, innermost function first"}
    ErrorAnswer:
      type: object
      required: [error]
      properties:
        error: {allOf: [{$ref: "#/components/schemas/ErrorDetail"}], description: "reason why the request failed"}
    ErrorDetail:
      type: object
      required: [kind, message]
      properties:
        kind: {type: string, description: "invalid, unauthenticated, denied, not-found, conflict, limit, unavailable, timeout, unsupported or internal; for a read also error or failed"}
        message: {type: string, description: "text for people"}
        code: {type: string, description: "for a mistake in the source of a job: compile, not-allowed, limit, conflict, no-function, takes-context, fold-types, package-variables, hidden-result or omitted-field; for a read of a method that is not deployed: no-method"}
    Failure:
      type: object
      required: [task, position, error]
      properties:
        task: {type: string, description: "task that had the input"}
        position: {type: integer, format: int64, description: "position of the input in the job, from 0"}
        input: {nullable: true, description: "the input"}
        fold: {type: boolean, description: "whether it is a fold task; position and input are then those of its first result"}
        joined: {type: boolean, description: "whether another task has submitted it into the job, so that it has no position there"}
        error: {allOf: [{$ref: "#/components/schemas/Error"}], description: "reason why it failed or was cancelled"}
    Job:
      type: object
      required: [id, state, total, succeeded, failed, created]
      properties:
        id: {type: string, description: "ID of the job"}
        state: {type: string, description: "open (its client still submits tasks), running, succeeded, failed, cancelled"}
        total: {type: integer, format: int64, description: "number of its tasks; a task has many inputs"}
        spawned: {type: integer, format: int64, description: "number of these tasks that other tasks submitted"}
        by: {type: string, description: "token that opened the job"}
        succeeded: {type: integer, format: int64, description: "number of successful tasks"}
        failed: {type: integer, format: int64, description: "number of failed and cancelled tasks, without the skipped ones"}
        folds: {type: integer, format: int64, description: "number of tasks that fold results"}
        folded: {type: integer, format: int64, description: "number of successful ones"}
        fold_failed: {type: integer, format: int64, description: "number of failed ones"}
        last_fold: {type: string, description: "newest successful fold task; its value is the value of the fold"}
        first_error: {type: string, description: "first unsuccessful task"}
        inputs: {type: integer, format: int64, description: "number of inputs"}
        done: {type: integer, format: int64, description: "number of inputs with a result"}
        reused: {type: integer, format: int64, description: "number of those that --reuse has taken from earlier tasks; the others were computed"}
        retries: {type: integer, format: int64, description: "number of retries of the job"}
        created: {type: string, description: "time of its creation"}
        finished: {type: string, description: "end of its last task"}
        incomplete: {type: string, description: "if it has not received the end of its input: a sentence that says so, and how to continue it"}
        cancelled: {type: integer, format: int64, description: "number of cancelled tasks, which failed includes"}
        fold_cancelled: {type: integer, format: int64, description: "number of cancelled fold tasks, which fold_failed includes"}
        concurrency: {type: integer, format: int64, description: "largest number of its inputs that run at the same time (-j); none: no limit"}
        max_failures: {type: integer, format: int64, description: "number of inputs that may fail before the farm stops the job; none: any number"}
        stopped: {type: string, description: "why the farm has stopped the job"}
        disturbed: {type: string, description: "why the total of its fold is wrong; such a job does not succeed"}
        out_of_order: {type: boolean, description: "whether its fold has taken the results of retried inputs after later ones"}
        cpu_seconds: {type: number, description: "processor time of all attempts of its tasks"}
        peak_memory: {type: integer, format: int64, description: "greatest peak memory of these attempts in bytes, without those of the fold"}
        discarded_files: {type: integer, format: int64, description: "number of files that its inputs with a result have created, and that farm has not kept"}
        more_discarded: {type: boolean, description: "whether there are further such files, which a worker could not count"}
        kind: {type: string, description: "kind of work of its tasks; for cells only in job list and job show"}
        call: {type: string, description: "function or handler that they call"}
        command: {type: string, description: "their command line, with its placeholders; job list shortens a long one"}
        keep_files: {type: boolean, description: "whether farm keeps the files that they create"}
        program_bytes: {type: integer, format: int64, description: "size of their program for all architectures"}
        shared_bytes: {type: integer, format: int64, description: "size of the files of --file of their program or command"}
        folder: {type: string, description: "folder in which its commands run with --here"}
        unseen: {type: string, description: "names the workers that have lately not seen that folder, and says why; only in job show"}
        options: {allOf: [{$ref: "#/components/schemas/Options"}], description: "options of the first task of a map, with the limits that retries have changed, while farm keeps that task; only in job show"}
        stored_bytes: {type: integer, format: int64, description: "size of its code and files, and of its inputs, results and created files; this field and the next three are only in job list and job show"}
        running: {type: integer, format: int64, description: "number of its tasks that workers have"}
        remaining_seconds: {type: number, description: "estimated time for the inputs that it has received; none while nothing runs"}
        waiting: {allOf: [{$ref: "#/components/schemas/JobWait"}], description: "reason why nothing of it runs, or why some of its tasks cannot start"}
        least_retries: {type: integer, format: int64, description: "number of retries that a later --retries has given each input"}
        stragglers: {type: array, items: {allOf: [{$ref: "#/components/schemas/Straggler"}]}, description: "the ten oldest attempts that take many times as long as its typical input; only in job list and job show"}
        workers: {type: array, items: {allOf: [{$ref: "#/components/schemas/JobWorker"}]}, description: "what each of its first 256 workers has done; only in job show"}
        second_attempts: {type: integer, format: int64, description: "number of second attempts that its slow inputs have got (--speculate)"}
        second_attempts_won: {type: integer, format: int64, description: "number of these that have succeeded before the first attempt"}
        extra_seconds: {type: number, description: "time for which inputs have had two attempts, all added up"}
        from: {type: array, items: {type: string}, description: "jobs of which each input gets its own result (--from)"}
        from_all: {type: array, items: {type: string}, description: "jobs of which each input gets all results (--from-all)"}
        group_by: {type: array, items: {type: string}, description: "placeholders by which it groups the inputs of from (--group-by)"}
        after: {type: array, items: {type: string}, description: "further jobs that must succeed first (--after)"}
        skipped: {type: integer, format: int64, description: "number of inputs that have not run, because an earlier job lacks a result"}
        skipped_tasks: {type: integer, format: int64, description: "number of tasks that have skipped inputs and no failed one"}
        stages: {type: array, items: {allOf: [{$ref: "#/components/schemas/Stage"}]}, description: "all jobs of its pipeline, each after its earlier jobs; only in job show and job retry"}
    JobList:
      type: object
      required: [jobs]
      properties:
        jobs: {type: array, items: {allOf: [{$ref: "#/components/schemas/Job"}]}, description: "the jobs, the newest first"}
        next: {type: string, description: "cursor of the next page; none at the end"}
    JobRetry:
      type: object
      properties:
        cpus: {type: integer, format: int64, description: "number of CPUs that each attempt needs"}
        memory: {type: integer, format: int64, description: "bytes of memory that each attempt needs"}
        timeout: {type: string, description: "time limit of an attempt, such as 2h"}
        retries: {type: integer, format: int64, description: "least number of attempts that may follow failed ones"}
        fold_any_order: {type: boolean, description: "add the new results to the total of the fold, instead of folding all results again in their order"}
    JobStart:
      type: object
      properties:
        id: {type: string, description: "ID of the job, instead of the header Idempotency-Key"}
        source: {type: string, description: "Go program that declares call and fold_call"}
        call: {type: string, description: "function to call for each input"}
        handler: {type: string, description: "handler to call for each input, instead of call"}
        command: {type: array, items: {type: string}, description: "command line to run for each input, with placeholders such as {}, instead of call"}
        shell: {type: boolean, description: "whether a shell runs that line"}
        bash: {type: boolean, description: "whether Bash runs that line"}
        env: {type: object, additionalProperties: {type: string}, description: "further environment variables of the command"}
        uses: {type: array, items: {type: string}, description: "grants that the command needs: network, read:NAME or write:NAME"}
        args: {type: object, additionalProperties: {type: string}, description: "named texts that the code can read"}
        engine: {type: string, description: "engine of source: vm or yaegi"}
        strict: {type: boolean, description: "whether inputs with unknown fields fail"}
        inputs: {type: array, items: {nullable: true}, description: "the inputs"}
        files: {type: array, items: {type: string}, description: "files of the archive, instead of inputs: each path is one input of the command, which finds that file"}
        attach: {type: array, items: {type: string}, description: "members of each input that name a file of the archive, which the command finds for that input"}
        keep_files: {type: boolean, description: "whether farm keeps the files that the command creates. Without this member it keeps them within half of its space for files"}
        keep_failed_files: {type: boolean, description: "like keep_files, but also for failed runs"}
        reuse: {type: boolean, description: "whether an input gets the result of an earlier run with the same work"}
        from: {type: array, items: {type: string}, description: "earlier jobs: each of their inputs runs as soon as it has succeeded there, with its results and files. If the job has inputs too, it combines each of them with each of those. The field after names jobs that only have to succeed first"}
        from_all: {type: array, items: {type: string}, description: "earlier jobs that must succeed first, and whose results and files each run gets together"}
        group_by: {type: array, items: {type: string}, description: "placeholders such as {sample}: the job has one input for each different key among the inputs of from, with the results and files of all its members"}
        pass_files: {type: boolean, description: "whether the command passes on the files of earlier jobs that it has not changed"}
        speculate: {type: boolean, description: "whether a slow input gets a second attempt on an idle worker, as with --speculate"}
        fold_namespace: {type: string, description: "namespace in which farm calls fold_call with each result"}
        fold_call: {type: string, description: "function of the fold"}
        fold_any_order: {type: boolean, description: "whether farm folds each result at once, and not in the order of the inputs"}
        fold_continue: {type: boolean, description: "whether the fold keeps the present variables of its namespace"}
        chunk: {type: integer, format: int64, description: "number of inputs in each task of call"}
        concurrency: {type: integer, format: int64, description: "largest number of inputs that run at the same time; -1 removes the limit of a continued job"}
        stop_after: {type: integer, format: int64, description: "number of failed inputs that stops the job; none: all inputs run; -1 removes the limit of a continued job"}
        max_failures: {type: integer, format: int64, description: "number of inputs that may fail, as in the answer: stop_after minus 1; -1 means any number"}
        timeout: {type: string, description: "time limit of an attempt, such as 1m0s; none: the default"}
        retries: {type: integer, format: int64, description: "number of attempts that may follow failed ones"}
        backoff: {type: string, description: "wait before the first retry, or 0s; only with retries"}
        backoff_max: {type: string, description: "longest wait before a retry"}
        fail_after_losses: {type: integer, format: int64, description: "number of lost workers that fails the task; -1: no number does; none: 6"}
        priority: {type: integer, format: int64, description: "priority of the task"}
        queue: {type: string, description: "queue of the task; for a schedule, none means default"}
        key: {type: string, description: "key of the task for the limits per key of the queue"}
        labels: {type: object, additionalProperties: {type: string}, description: "labels that the worker must have"}
        cpus: {type: integer, format: int64, description: "number of CPUs that each attempt needs"}
        memory: {type: integer, format: int64, description: "bytes of memory that each attempt needs"}
        resources: {type: object, additionalProperties: {type: integer, format: int64}, description: "counted resources that each attempt needs, by name"}
        duration: {type: string, description: "expected time of an attempt for each input, such as 2h0m0s"}
        after: {type: array, items: {type: string}, description: "tasks on which the task depends"}
        keep: {type: string, description: "retention after the end of the task, such as 48h0m0s; none: the default"}
    JobWait:
      type: object
      required: [cause, text]
      properties:
        cause: {type: string, description: "code of the reason, such as label, cpus, paused or busy"}
        text: {type: string, description: "what the job waits for, in words"}
        remedy: {type: string, description: "what would end the wait"}
        stuck: {type: boolean, description: "whether the tasks wait until somebody acts"}
        fold: {type: boolean, description: "whether they belong to the fold"}
        tasks: {type: integer, format: int64, description: "their number"}
        task: {type: string, description: "the first of them"}
        queue: {type: string, description: "their queue"}
    JobWorker:
      type: object
      required: [id, done, failures]
      properties:
        id: {type: string, description: "name of the worker"}
        done: {type: integer, format: int64, description: "number of inputs that have got their results there"}
        failures: {type: integer, format: int64, description: "number of attempts that have failed there, or could not start"}
        mean_seconds: {type: number, description: "mean time for an input with a result"}
        rests: {type: boolean, description: "whether it gets only an input now and then, because they keep failing there"}
    Loop:
      type: object
      required: [id, state, namespaces, work, rounds, done, agreed, stopping, started, changed]
      properties:
        id: {type: string, description: "ID of the loop"}
        state: {type: string, description: "running, succeeded, failed, or cancelled for a stopped loop, which can continue"}
        namespaces: {type: string, description: "its group, as a selection"}
        work: {type: string, description: "beginning of its code, or its method"}
        rounds: {type: integer, format: int64, description: "greatest number of rounds"}
        done: {type: integer, format: int64, description: "number of complete rounds"}
        agreed: {type: boolean, description: "whether all namespaces have voted to stop"}
        stopping: {type: boolean, description: "whether the loop stops after the present round"}
        problem: {type: string, description: "reason why the loop has failed or waits"}
        started: {type: string, description: "time of its start"}
        changed: {type: string, description: "time of its last progress"}
        failed_round: {type: integer, format: int64, description: "round in which a failed loop has failed"}
        store_every: {type: number, description: "seconds between two stores; done counts only stored rounds. A loop that stores each task lacks this field and the following ones"}
        running_round: {type: integer, format: int64, description: "newest round that has begun; it falls after a loss"}
        storing: {type: boolean, description: "whether a store is under way"}
        stored: {type: string, description: "time of the last store"}
        losses: {type: integer, format: int64, description: "how often the rounds since the last store had to be repeated"}
        last_loss: {type: string, description: "cause of the newest loss"}
        stores_because: {type: string, description: "reason why recent rounds were stored before their time"}
        value: {nullable: true, description: "newest value of the first namespace's cell. The status lacks the fields from here on, except for the last three in finished_loops"}
        value_shown: {type: string, description: "text in place of a value that is long, or that JSON cannot represent"}
        value_round: {type: integer, format: int64, description: "round of that value"}
        series: {type: array, items: {allOf: [{$ref: "#/components/schemas/LoopPoint"}]}, description: "that value in at most 1,000 evenly spaced rounds and the newest one, if it is a number; only from show and wait"}
        warnings: {type: array, items: {type: string}, description: "first occurrence of each warning of its tasks"}
        steering: {type: array, items: {type: string}, description: "last 8 changes by other work while the loop ran, each with its round"}
        file_bytes: {type: integer, format: int64, description: "size of the created files that the farm keeps"}
        files_lost_round: {type: integer, format: int64, description: "files of the rounds up to this one can be missing"}
        output_bytes: {type: integer, format: int64, description: "space that the farm uses for its output"}
    LoopList:
      type: object
      required: [loops, finished_loops]
      properties:
        loops: {type: array, items: {allOf: [{$ref: "#/components/schemas/Loop"}]}, description: "loops that run, have failed or are stopped, the oldest first"}
        finished_loops: {type: array, items: {allOf: [{$ref: "#/components/schemas/Loop"}]}, description: "other loops whose output, values or files the farm still keeps: at most 100, the largest first"}
    LoopPoint:
      type: object
      required: [round, value]
      properties:
        round: {type: integer, format: int64, description: "number of the round"}
        value: {type: number, description: "value of the first namespace's cell"}
    Options:
      type: object
      properties:
        delay: {type: string, description: "time from the submission to the start; only for a schedule"}
        timeout: {type: string, description: "time limit of an attempt, such as 1m0s; none: the default"}
        retries: {type: integer, format: int64, description: "number of attempts that may follow failed ones"}
        backoff: {type: string, description: "wait before the first retry, or 0s; only with retries"}
        backoff_max: {type: string, description: "longest wait before a retry"}
        fail_after_losses: {type: integer, format: int64, description: "number of lost workers that fails the task; -1: no number does; none: 6"}
        priority: {type: integer, format: int64, description: "priority of the task"}
        queue: {type: string, description: "queue of the task; for a schedule, none means default"}
        key: {type: string, description: "key of the task for the limits per key of the queue"}
        unique: {type: string, description: "unique key of the task"}
        unique_while: {type: string, description: "period in which the task holds this key: queued, running, or a time such as 1h0m0s"}
        labels: {type: object, additionalProperties: {type: string}, description: "labels that the worker must have"}
        cpus: {type: integer, format: int64, description: "number of CPUs that each attempt needs"}
        memory: {type: integer, format: int64, description: "bytes of memory that each attempt needs"}
        resources: {type: object, additionalProperties: {type: integer, format: int64}, description: "counted resources that each attempt needs, by name"}
        duration: {type: string, description: "expected time of an attempt for each input, such as 2h0m0s"}
        after: {type: array, items: {type: string}, description: "tasks on which the task depends"}
        after_when: {type: string, description: "condition for these tasks: all have succeeded (all), one has succeeded (any), or all have finished (finished)"}
        deadline: {type: string, description: "time at which the task fails if it has not finished; for a schedule the same as within"}
        within: {type: string, description: "time limit from the submission, such as 1h0m0s"}
        keep: {type: string, description: "retention after the end of the task, such as 48h0m0s; none: the default"}
    Progress:
      type: object
      required: [done]
      properties:
        done: {type: integer, format: int64, description: "finished amount"}
        total: {type: integer, format: int64, description: "total amount, if known"}
        message: {type: string, description: "description of the current step"}
    Read:
      type: object
      required: [namespace, method, deployment_version]
      properties:
        namespace: {type: string, description: "name of the object"}
        method: {type: string, description: "name such as Account.Total"}
        deployment_version: {type: integer, format: int64, description: "version of the deployment that has run"}
        value: {nullable: true, description: "result of the method, if it has one"}
        stdout: {type: string, description: "beginning of its standard output"}
        stderr: {type: string, description: "beginning of its standard error"}
    Result:
      type: object
      required: [position, task, state]
      properties:
        position: {type: integer, format: int64, description: "position of the input in the job, from 0"}
        task: {type: string, description: "task that has the input"}
        state: {type: string, description: "queued, running, succeeded, failed, cancelled"}
        input: {nullable: true, description: "the input"}
        value: {nullable: true, description: "its result"}
        error: {allOf: [{$ref: "#/components/schemas/Error"}], description: "reason why a finished input has no value"}
    ResultPage:
      type: object
      required: [results]
      properties:
        results: {type: array, items: {allOf: [{$ref: "#/components/schemas/Result"}]}, description: "inputs of the job in their order, also those that have not finished"}
        next: {type: string, description: "cursor of the next page; none after the last input that the job has received"}
        incomplete: {type: string, description: "if the job has not received the end of its input: a sentence that says so"}
        other_failures: {type: array, items: {allOf: [{$ref: "#/components/schemas/Failure"}]}, description: "on the last page: up to 1,000 failed tasks that have joined the job or belong to its fold"}
    ShownLoop:
      type: object
      required: [id, state, namespaces, work, rounds, done, agreed, stopping, started, changed]
      properties:
        id: {type: string, description: "ID of the loop"}
        state: {type: string, description: "running, succeeded, failed, or cancelled for a stopped loop, which can continue"}
        namespaces: {type: string, description: "its group, as a selection"}
        work: {type: string, description: "beginning of its code, or its method"}
        rounds: {type: integer, format: int64, description: "greatest number of rounds"}
        done: {type: integer, format: int64, description: "number of complete rounds"}
        agreed: {type: boolean, description: "whether all namespaces have voted to stop"}
        stopping: {type: boolean, description: "whether the loop stops after the present round"}
        problem: {type: string, description: "reason why the loop has failed or waits"}
        started: {type: string, description: "time of its start"}
        changed: {type: string, description: "time of its last progress"}
        failed_round: {type: integer, format: int64, description: "round in which a failed loop has failed"}
        store_every: {type: number, description: "seconds between two stores; done counts only stored rounds. A loop that stores each task lacks this field and the following ones"}
        running_round: {type: integer, format: int64, description: "newest round that has begun; it falls after a loss"}
        storing: {type: boolean, description: "whether a store is under way"}
        stored: {type: string, description: "time of the last store"}
        losses: {type: integer, format: int64, description: "how often the rounds since the last store had to be repeated"}
        last_loss: {type: string, description: "cause of the newest loss"}
        stores_because: {type: string, description: "reason why recent rounds were stored before their time"}
        value: {nullable: true, description: "newest value of the first namespace's cell. The status lacks the fields from here on, except for the last three in finished_loops"}
        value_shown: {type: string, description: "text in place of a value that is long, or that JSON cannot represent"}
        value_round: {type: integer, format: int64, description: "round of that value"}
        series: {type: array, items: {allOf: [{$ref: "#/components/schemas/LoopPoint"}]}, description: "that value in at most 1,000 evenly spaced rounds and the newest one, if it is a number; only from show and wait"}
        warnings: {type: array, items: {type: string}, description: "first occurrence of each warning of its tasks"}
        steering: {type: array, items: {type: string}, description: "last 8 changes by other work while the loop ran, each with its round"}
        file_bytes: {type: integer, format: int64, description: "size of the created files that the farm keeps"}
        files_lost_round: {type: integer, format: int64, description: "files of the rounds up to this one can be missing"}
        output_bytes: {type: integer, format: int64, description: "space that the farm uses for its output"}
        errors: {type: array, items: {type: string}, description: "errors of the tasks with which the loop has failed"}
    Slow:
      type: object
      required: [namespace, variable, bytes, cause, text]
      properties:
        namespace: {type: string, description: "namespace of the variable"}
        variable: {type: string, description: "name of the variable"}
        bytes: {type: integer, format: int64, description: "its encoded size"}
        cause: {type: string, description: "a word for programs, such as arrived, moved, process or new; later releases can add causes"}
        text: {type: string, description: "the same as a sentence for people"}
    Stage:
      type: object
      required: [id, state, inputs, done, skipped, failed, cancelled, running]
      properties:
        id: {type: string, description: "ID of the job"}
        state: {type: string, description: "state of the job"}
        from: {type: array, items: {type: string}, description: "jobs of which each input gets its own result (--from)"}
        from_all: {type: array, items: {type: string}, description: "jobs of which each input gets all results (--from-all)"}
        group_by: {type: array, items: {type: string}, description: "placeholders by which it groups the inputs of from (--group-by)"}
        after: {type: array, items: {type: string}, description: "further jobs that must succeed first (--after)"}
        inputs: {type: integer, format: int64, description: "number of inputs"}
        done: {type: integer, format: int64, description: "number of inputs with a result"}
        skipped: {type: integer, format: int64, description: "number of inputs that have not run, because an earlier job lacks a result"}
        failed: {type: integer, format: int64, description: "number of failed tasks, with those of the fold, and without skipped and cancelled ones"}
        cancelled: {type: integer, format: int64, description: "number of cancelled tasks"}
        running: {type: integer, format: int64, description: "number of its tasks that workers have"}
        waiting: {allOf: [{$ref: "#/components/schemas/JobWait"}], description: "what it waits for"}
    StartedJob:
      type: object
      required: [id, state, total, succeeded, failed, created]
      properties:
        id: {type: string, description: "ID of the job"}
        state: {type: string, description: "open (its client still submits tasks), running, succeeded, failed, cancelled"}
        total: {type: integer, format: int64, description: "number of its tasks; a task has many inputs"}
        spawned: {type: integer, format: int64, description: "number of these tasks that other tasks submitted"}
        by: {type: string, description: "token that opened the job"}
        succeeded: {type: integer, format: int64, description: "number of successful tasks"}
        failed: {type: integer, format: int64, description: "number of failed and cancelled tasks, without the skipped ones"}
        folds: {type: integer, format: int64, description: "number of tasks that fold results"}
        folded: {type: integer, format: int64, description: "number of successful ones"}
        fold_failed: {type: integer, format: int64, description: "number of failed ones"}
        last_fold: {type: string, description: "newest successful fold task; its value is the value of the fold"}
        first_error: {type: string, description: "first unsuccessful task"}
        inputs: {type: integer, format: int64, description: "number of inputs"}
        done: {type: integer, format: int64, description: "number of inputs with a result"}
        reused: {type: integer, format: int64, description: "number of those that --reuse has taken from earlier tasks; the others were computed"}
        retries: {type: integer, format: int64, description: "number of retries of the job"}
        created: {type: string, description: "time of its creation"}
        finished: {type: string, description: "end of its last task"}
        incomplete: {type: string, description: "if it has not received the end of its input: a sentence that says so, and how to continue it"}
        cancelled: {type: integer, format: int64, description: "number of cancelled tasks, which failed includes"}
        fold_cancelled: {type: integer, format: int64, description: "number of cancelled fold tasks, which fold_failed includes"}
        concurrency: {type: integer, format: int64, description: "largest number of its inputs that run at the same time (-j); none: no limit"}
        max_failures: {type: integer, format: int64, description: "number of inputs that may fail before the farm stops the job; none: any number"}
        stopped: {type: string, description: "why the farm has stopped the job"}
        disturbed: {type: string, description: "why the total of its fold is wrong; such a job does not succeed"}
        out_of_order: {type: boolean, description: "whether its fold has taken the results of retried inputs after later ones"}
        cpu_seconds: {type: number, description: "processor time of all attempts of its tasks"}
        peak_memory: {type: integer, format: int64, description: "greatest peak memory of these attempts in bytes, without those of the fold"}
        discarded_files: {type: integer, format: int64, description: "number of files that its inputs with a result have created, and that farm has not kept"}
        more_discarded: {type: boolean, description: "whether there are further such files, which a worker could not count"}
        kind: {type: string, description: "kind of work of its tasks; for cells only in job list and job show"}
        call: {type: string, description: "function or handler that they call"}
        command: {type: string, description: "their command line, with its placeholders; job list shortens a long one"}
        keep_files: {type: boolean, description: "whether farm keeps the files that they create"}
        program_bytes: {type: integer, format: int64, description: "size of their program for all architectures"}
        shared_bytes: {type: integer, format: int64, description: "size of the files of --file of their program or command"}
        folder: {type: string, description: "folder in which its commands run with --here"}
        unseen: {type: string, description: "names the workers that have lately not seen that folder, and says why; only in job show"}
        options: {allOf: [{$ref: "#/components/schemas/Options"}], description: "options of the first task of a map, with the limits that retries have changed, while farm keeps that task; only in job show"}
        stored_bytes: {type: integer, format: int64, description: "size of its code and files, and of its inputs, results and created files; this field and the next three are only in job list and job show"}
        running: {type: integer, format: int64, description: "number of its tasks that workers have"}
        remaining_seconds: {type: number, description: "estimated time for the inputs that it has received; none while nothing runs"}
        waiting: {allOf: [{$ref: "#/components/schemas/JobWait"}], description: "reason why nothing of it runs, or why some of its tasks cannot start"}
        least_retries: {type: integer, format: int64, description: "number of retries that a later --retries has given each input"}
        stragglers: {type: array, items: {allOf: [{$ref: "#/components/schemas/Straggler"}]}, description: "the ten oldest attempts that take many times as long as its typical input; only in job list and job show"}
        workers: {type: array, items: {allOf: [{$ref: "#/components/schemas/JobWorker"}]}, description: "what each of its first 256 workers has done; only in job show"}
        second_attempts: {type: integer, format: int64, description: "number of second attempts that its slow inputs have got (--speculate)"}
        second_attempts_won: {type: integer, format: int64, description: "number of these that have succeeded before the first attempt"}
        extra_seconds: {type: number, description: "time for which inputs have had two attempts, all added up"}
        from: {type: array, items: {type: string}, description: "jobs of which each input gets its own result (--from)"}
        from_all: {type: array, items: {type: string}, description: "jobs of which each input gets all results (--from-all)"}
        group_by: {type: array, items: {type: string}, description: "placeholders by which it groups the inputs of from (--group-by)"}
        after: {type: array, items: {type: string}, description: "further jobs that must succeed first (--after)"}
        skipped: {type: integer, format: int64, description: "number of inputs that have not run, because an earlier job lacks a result"}
        skipped_tasks: {type: integer, format: int64, description: "number of tasks that have skipped inputs and no failed one"}
        stages: {type: array, items: {allOf: [{$ref: "#/components/schemas/Stage"}]}, description: "all jobs of its pipeline, each after its earlier jobs; only in job show and job retry"}
        warnings: {type: array, items: {allOf: [{$ref: "#/components/schemas/Warning"}]}, description: "doubts about the code, the inputs or the results of the job, which has started nevertheless"}
    Straggler:
      type: object
      required: [task, worker, position, inputs, seconds, typical_seconds]
      properties:
        task: {type: string, description: "ID of its task"}
        worker: {type: string, description: "worker that runs it"}
        position: {type: integer, format: int64, description: "position of its first input in the job, from 0"}
        inputs: {type: integer, format: int64, description: "number of its inputs"}
        seconds: {type: number, description: "time for which it has run"}
        typical_seconds: {type: number, description: "median time for one input in the last 15 successful tasks of the job"}
    Submission:
      type: object
      properties:
        id: {type: string, description: "ID of the task, instead of the header Idempotency-Key"}
        source: {type: string, description: "Go source of a cell"}
        namespace: {type: string, description: "namespace of the cell or method; none for a private one"}
        engine: {type: string, description: "engine of the cell: vm or yaegi"}
        call: {type: string, description: "function of the source or the namespace to call for each of inputs, or a deployed method such as Account.Deposit"}
        inputs: {type: array, items: {nullable: true}, description: "inputs of that function; a method has at most one, which is an array for several parameters"}
        handler: {type: string, description: "handler to call instead of a cell"}
        input: {nullable: true, description: "input of the handler"}
        command: {type: array, items: {type: string}, description: "name and arguments of a command that the workers have, instead of a cell"}
        env: {type: object, additionalProperties: {type: string}, description: "further environment variables of the command"}
        args: {type: object, additionalProperties: {type: string}, description: "named texts that the code can read"}
        not_before: {type: string, format: date-time, description: "earliest start, instead of delay"}
        delay: {type: string, description: "time from the submission to the start; only for a schedule"}
        timeout: {type: string, description: "time limit of an attempt, such as 1m0s; none: the default"}
        retries: {type: integer, format: int64, description: "number of attempts that may follow failed ones"}
        backoff: {type: string, description: "wait before the first retry, or 0s; only with retries"}
        backoff_max: {type: string, description: "longest wait before a retry"}
        fail_after_losses: {type: integer, format: int64, description: "number of lost workers that fails the task; -1: no number does; none: 6"}
        priority: {type: integer, format: int64, description: "priority of the task"}
        queue: {type: string, description: "queue of the task; for a schedule, none means default"}
        key: {type: string, description: "key of the task for the limits per key of the queue"}
        unique: {type: string, description: "unique key of the task"}
        unique_while: {type: string, description: "period in which the task holds this key: queued, running, or a time such as 1h0m0s"}
        labels: {type: object, additionalProperties: {type: string}, description: "labels that the worker must have"}
        cpus: {type: integer, format: int64, description: "number of CPUs that each attempt needs"}
        memory: {type: integer, format: int64, description: "bytes of memory that each attempt needs"}
        resources: {type: object, additionalProperties: {type: integer, format: int64}, description: "counted resources that each attempt needs, by name"}
        duration: {type: string, description: "expected time of an attempt for each input, such as 2h0m0s"}
        after: {type: array, items: {type: string}, description: "tasks on which the task depends"}
        after_when: {type: string, description: "condition for these tasks: all have succeeded (all), one has succeeded (any), or all have finished (finished)"}
        deadline: {type: string, description: "time at which the task fails if it has not finished; for a schedule the same as within"}
        within: {type: string, description: "time limit from the submission, such as 1h0m0s"}
        keep: {type: string, description: "retention after the end of the task, such as 48h0m0s; none: the default"}
    Task:
      type: object
      required: [id, state]
      properties:
        id: {type: string, description: "ID of the task"}
        namespace: {type: string, description: "its namespace; none for a private task"}
        job: {type: string, description: "its job"}
        parent: {type: string, description: "task that submitted it; none if a client did"}
        timer: {type: string, description: "name of a named timer"}
        replies_to: {type: string, description: "for a reply: its request"}
        source: {type: string, description: "why it exists, such as client, schedule, timer or reply"}
        reply: {type: string, description: "for a request: its reply"}
        imports: {type: array, items: {type: string}, description: "namespaces that it uses besides its own"}
        rerun_by: {type: string, description: "namespace that caused its newest rerun"}
        blocked: {type: boolean, description: "whether it waits in farm.Wait"}
        by: {type: string, description: "token whose rights it has; none in an open farm"}
        kind: {type: string, description: "kind of work: cell, handler, program or command; none for a change of a namespace"}
        handler: {type: string, description: "handler that it calls; none for a cell"}
        state: {type: string, description: "queued, running, succeeded, failed, cancelled"}
        attempt: {type: integer, format: int64, description: "number of the current or last attempt, from 1"}
        worker: {type: string, description: "worker that runs it, or ran it last"}
        value: {nullable: true, description: "value of the last expression, or the standard output of a command"}
        type: {type: string, description: "Go type of the value"}
        results: {type: array, items: {nullable: true}, description: "results of a call with several inputs, in their order"}
        missing: {type: string, description: "reason why the value is missing: it is too large, or has no JSON form"}
        stdout: {type: string, description: "standard output of the last attempt, after the end of the task"}
        stderr: {type: string, description: "standard error of the last attempt, after the end of the task"}
        stdout_missing: {type: integer, format: int64, description: "number of bytes that are missing at the end of stdout, because farm keeps fewer; -1: unknown number"}
        stderr_missing: {type: integer, format: int64, description: "the same for stderr"}
        stdout_end: {type: string, description: "if the task has failed: the last of the bytes that are missing in stdout"}
        stderr_end: {type: string, description: "the same for stderr"}
        stdout_cut: {type: boolean, description: "whether the task printed more to stdout than farm keeps"}
        stderr_cut: {type: boolean, description: "the same for stderr"}
        error: {allOf: [{$ref: "#/components/schemas/Error"}], description: "reason why it failed or was cancelled"}
        causes: {type: array, items: {type: string}, description: "reasons of unsuccessful attempts"}
        progress: {allOf: [{$ref: "#/components/schemas/Progress"}], description: "last progress of a running task; only in task show and task wait"}
        submitted: {type: string, description: "time of its submission"}
        started: {type: string, description: "start of the current or last attempt"}
        finished: {type: string, description: "time of its end"}
        not_before: {type: string, description: "time until which a queued task waits, because of its delay or a failed attempt"}
        awaits: {type: array, items: {type: string}, description: "those of after that have not finished"}
        waiting: {type: string, description: "reason why a queued task waits, or that the worker of a running one is silent"}
        alone: {type: boolean, description: "whether the unfinished task runs alone on a worker, because workers were lost with it"}
        delay: {type: string, description: "time from the submission to the start; only for a schedule"}
        timeout: {type: string, description: "time limit of an attempt, such as 1m0s; none: the default"}
        retries: {type: integer, format: int64, description: "number of attempts that may follow failed ones"}
        backoff: {type: string, description: "wait before the first retry, or 0s; only with retries"}
        backoff_max: {type: string, description: "longest wait before a retry"}
        fail_after_losses: {type: integer, format: int64, description: "number of lost workers that fails the task; -1: no number does; none: 6"}
        priority: {type: integer, format: int64, description: "priority of the task"}
        queue: {type: string, description: "queue of the task; for a schedule, none means default"}
        key: {type: string, description: "key of the task for the limits per key of the queue"}
        unique: {type: string, description: "unique key of the task"}
        unique_while: {type: string, description: "period in which the task holds this key: queued, running, or a time such as 1h0m0s"}
        labels: {type: object, additionalProperties: {type: string}, description: "labels that the worker must have"}
        cpus: {type: integer, format: int64, description: "number of CPUs that each attempt needs"}
        memory: {type: integer, format: int64, description: "bytes of memory that each attempt needs"}
        resources: {type: object, additionalProperties: {type: integer, format: int64}, description: "counted resources that each attempt needs, by name"}
        duration: {type: string, description: "expected time of an attempt for each input, such as 2h0m0s"}
        after: {type: array, items: {type: string}, description: "tasks on which the task depends"}
        after_when: {type: string, description: "condition for these tasks: all have succeeded (all), one has succeeded (any), or all have finished (finished)"}
        deadline: {type: string, description: "time at which the task fails if it has not finished; for a schedule the same as within"}
        within: {type: string, description: "time limit from the submission, such as 1h0m0s"}
        keep: {type: string, description: "retention after the end of the task, such as 48h0m0s; none: the default"}
        cautions: {type: array, items: {type: string}, description: "in task list and task show, facts that speak against a retry: seen, unique, early, late, once, no-namespace, overtaken, no-retry, refused"}
        retry_refusal: {type: string, description: "reason for the caution refused"}
        key_since: {type: string, description: "with the caution unique, says whether a task with its key has succeeded since"}
        method: {type: string, description: "method that it calls, such as Account.Deposit"}
        deployment_version: {type: integer, format: int64, description: "version of the deployment in its current or last attempt"}
        checkpoint_bytes: {type: integer, format: int64, description: "size of its checkpoint, or of those of all its inputs; only in task show"}
        checkpoint_saved: {type: string, description: "time of its newest checkpoint; only in task show"}
        cpu_seconds: {type: number, description: "processor time of the attempt, after its end; none if it is not known"}
        peak_memory: {type: integer, format: int64, description: "peak memory of the attempt in bytes, after its end; none if it is not known"}
        earlier: {type: array, items: {allOf: [{$ref: "#/components/schemas/Earlier"}]}, description: "failed attempts before the last one whose usage is known; only in task show"}
        slow: {type: array, items: {allOf: [{$ref: "#/components/schemas/Slow"}]}, description: "large variables that the last attempt has loaded or encoded as a whole"}
        uses: {type: array, items: {type: string}, description: "grants that it needs, as in --use"}
        created_bytes: {type: integer, format: int64, description: "size of the created files that farm keeps"}
        reused_from: {type: string, description: "task that has computed the result, if --reuse has taken it from there"}
        ran_at: {type: string, description: "if the task had expired, and stands for the receipt in its namespace: time of the original success"}
        discarded: {type: string, description: "name of one created file, if farm has not kept them"}
        notice: {type: string, description: "a remark, for example that the command has run without the sandbox, or that a removal leaves timers"}
        input: {nullable: true, description: "input of its handler or command"}
        call: {type: string, description: "function that it calls"}
        inputs: {type: array, items: {nullable: true}, description: "inputs of that function"}
        argv: {type: array, items: {type: string}, description: "arguments of the function main of its program"}
        command: {type: array, items: {type: string}, description: "its command with the arguments"}
        env: {type: object, additionalProperties: {type: string}, description: "further environment variables of its command"}
        archs: {type: array, items: {type: string}, description: "architectures of its program"}
        program_bytes: {type: integer, format: int64, description: "size of its program for all architectures"}
        shared_bytes: {type: integer, format: int64, description: "size of the files of --file of its program or command"}
        input_bytes: {type: integer, format: int64, description: "size of the files of --files and --attach"}
        keep_files: {type: boolean, description: "whether farm keeps the files that it creates"}
        duplicate: {type: boolean, description: "in the answer to a submission: whether this is an existing task with the same unique key"}
        existing: {type: string, description: "in the answer to a submission over HTTP: state of the task, if its ID existed before"}
        duplicate_subtasks: {type: object, additionalProperties: {type: string}, description: "its submissions that created no task, each with the task that held the unique key"}
    TaskPage:
      type: object
      required: [tasks]
      properties:
        tasks: {type: array, items: {allOf: [{$ref: "#/components/schemas/Task"}]}, description: "tasks without their values and output"}
        next: {type: string, description: "cursor of the next page; none at the end"}
        indexing: {type: boolean, description: "whether older tasks are missing, because a node has just started and is still reading them"}
    Variable:
      type: object
      required: [namespace, key, value, type, version]
      properties:
        namespace: {type: string, description: "its namespace"}
        key: {type: string, description: "name of the variable"}
        value: {nullable: true, description: "its value"}
        type: {type: string, description: "its Go type"}
        version: {type: integer, format: int64, description: "version of the namespace that changed it last"}
        index: {type: integer, format: int64, description: "log index to which all printed values belong"}
        warning: {type: string, description: "how the JSON differs from the value, if it does"}
    Warning:
      type: object
      required: [code, message]
      properties:
        code: {type: string, description: "fold-types, concrete-error, hidden-result, omitted-field, package-variables, input-json, unfit-input, no-speculation, unchecked or unfollowed"}
        message: {type: string, description: "text for people"}
